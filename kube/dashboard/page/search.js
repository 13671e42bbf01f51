// The search: words, "quoted text", and the requirements of label selectors. An object must match all of them.

const TOKEN = String.raw`[^\s,=!<>()"]`;
const TERM = new RegExp(
  [
    String.raw`"(?<quoted>[^"]*)"?`,
    String.raw`!\s*(?<absent>${TOKEN}+)(?![^\s,])`,
    String.raw`(?<key>${TOKEN}+)\s+(?<operator>in|notin)\s*\((?<values>[^()]*)\)`,
    String.raw`(?<key>${TOKEN}+)\s*(?<operator>[=!]?=|[<>])\s*(?<values>${TOKEN}*)(?![^\s,])`,
    String.raw`(?<word>[^\s,]+)`,
  ].join("|"),
  "g",
);
const KEY = /^([a-z\d]([a-z\d.-]*[a-z\d])?\/)?[A-Za-z\d]([\w.-]{0,61}[A-Za-z\d])?$/;
const VALUE = /^([A-Za-z\d]([\w.-]{0,61}[A-Za-z\d])?)?$/;
const INTEGER = /^\d+$/;

const isOneOf = (label, values) => values.includes(label);
const isNoneOf = (label, values) => !values.includes(label);
/** The label is undefined if the object does not have it. */
const OPERATORS = {
  "=": isOneOf,
  "==": isOneOf,
  in: isOneOf,
  "!=": isNoneOf,
  notin: isNoneOf,
  ">": (label, [bound]) => INTEGER.test(label) && BigInt(label) > BigInt(bound),
  "<": (label, [bound]) => INTEGER.test(label) && BigInt(label) < BigInt(bound),
};

const getLabel = ({ labels }, key) => (labels && Object.hasOwn(labels, key) ? labels[key] : undefined);
const hasLabel = (key) => (item) => getLabel(item, key) !== undefined;
const hasText = (text) => (item) => item.text.includes(text.toLowerCase());

/** Returns the items that match, and notes on the terms that the user may have meant in another way. */
export function searchItems(items, text) {
  const terms = [...text.matchAll(TERM)].map((match) => parseTerm(match, items));
  return {
    found: items.filter((item) => terms.every(({ matches }) => matches(item))),
    notes: terms.map(({ note }) => note),
  };
}

function parseTerm(match, items) {
  const { quoted, absent, key, operator, values, word } = match.groups;
  if (quoted !== undefined) return { matches: hasText(quoted) };
  if (word && !/[=!<>()]/.test(word)) return parseWord(match, items);
  if (absent && KEY.test(absent)) return { matches: (item) => !hasLabel(absent)(item) };
  if (key && KEY.test(key)) {
    const list = values.split(",").map((each) => each.trim());
    const format = "<>".includes(operator) ? INTEGER : VALUE;
    if (list.every((each) => format.test(each)))
      return { matches: (item) => OPERATORS[operator](getLabel(item, key), list) };
  }
  return { matches: hasText(match[0]), note: `${match[0]} is not a valid label selector, so it is searched as text.` };
}

/** A word is a label's key if a comma joins it to other requirements, or if an object has that label. */
function parseWord({ 0: word, index, input }, items) {
  const isJoined = /,\s*$/.test(input.slice(0, index)) || /^\s*,/.test(input.slice(index + word.length));
  if (!KEY.test(word) || !(isJoined || items.some(hasLabel(word)))) return { matches: hasText(word) };
  return { matches: hasLabel(word), note: `${word} selects by label. To search for the text, write "${word}".` };
}
