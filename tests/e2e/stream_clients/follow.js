// Follows a stream with fetch, in Node and in a browser.
async function follow(url, token, onText) {
  const response = await fetch(url, { headers: { Authorization: `Bearer ${token}` } });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let part = await reader.read(); !part.done; part = await reader.read()) onText(part.value);
}

if (typeof window === "undefined") follow(...process.argv.slice(2), (text) => process.stdout.write(text));
