"""The report's style sheet. Classes ``c0`` to ``c3`` color areas, ``l0`` to ``l5`` color lines, and ``f0`` to
``f8`` show node utilization.
"""

from typing import Final

STYLE: Final = (
    """
:root {
  color-scheme: light dark;
  --page: #f6f7f9; --card: #fff; --text: #1c2430; --dim: #667085; --rule: #e4e7ec; --outage: #d92d2014;
  --c0: #2e7d6b; --c1: #d8504d; --c2: #e8b93c; --c3: #e07b39;
  --l0: #2f6fde; --l1: #e07b39; --l2: #7a5fc0; --l3: #2e7d6b; --l4: #c2478d; --l5: #8a94a6;
  --low: #eaf1f8; --high: #123f73; --down: #e9a19b;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #12161d; --card: #1b212b; --text: #e6e9ef; --dim: #98a2b3; --rule: #2c3442; --outage: #f9706622;
    --c0: #4fb39b; --c1: #f07b76; --c2: #f0cb62; --c3: #f0965a;
    --l0: #6ea8ff; --l1: #f0965a; --l2: #a78df0; --l3: #4fb39b; --l4: #e87fb8; --l5: #98a2b3;
    --low: #222b38; --high: #62a8f0; --down: #7a2f2b;
  }
}
* { box-sizing: border-box; margin: 0; }
body {
  max-width: 1180px; margin: 0 auto; padding: 32px 24px; background: var(--page); color: var(--text);
  font: 14px/1.5 system-ui, -apple-system, "Segoe UI", Roboto, "Liberation Sans", sans-serif;
}
.columns { display: grid; gap: 16px; margin-bottom: 16px; }
.columns > * { min-width: 0; }
.several .columns { grid-auto-flow: row; grid-template-columns: repeat(auto-fit, minmax(min(100%, 420px), 1fr)); }
.one .charts { grid-template-columns: repeat(auto-fill, minmax(min(100%, 420px), 1fr)); }
h1 { font-size: 28px; line-height: 1.2; letter-spacing: -0.01em; }
h2 { font-size: 15px; display: inline; }
h2 + p { display: inline; margin-left: 8px; color: var(--dim); }
header p { color: var(--dim); }
figure, dl > div, details { background: var(--card); border: 1px solid var(--rule); border-radius: 10px; padding: 14px 16px; }
dl { display: grid; gap: 12px; grid-template-columns: repeat(auto-fit, minmax(165px, 1fr)); }
dl > div { display: flex; flex-direction: column; }
dd { font-size: 24px; font-weight: 600; line-height: 1.2; }
dt { color: var(--dim); font-size: 13px; }
ul { display: flex; flex-wrap: wrap; gap: 2px 14px; list-style: none; padding: 0; margin: 4px 0; color: var(--dim); font-size: 12.5px; }
li::before { content: ""; display: inline-block; width: 10px; height: 10px; border-radius: 3px; margin-right: 6px; background: var(--own); }
li.steps::before { display: none; }
li i { display: inline-block; width: 14px; height: 10px; background: var(--own); }
svg { display: block; width: 100%; height: auto; }
svg text { font: 11px system-ui, -apple-system, "Segoe UI", Roboto, "Liberation Sans", sans-serif; fill: var(--dim); }
.value { text-anchor: end; }
.time { text-anchor: middle; }
.grid, .border { stroke: var(--rule); fill: none; }
.area, path[class^="f"], path.down { fill: var(--own); }
.line { stroke: var(--own); stroke-width: 1.8; stroke-linejoin: round; fill: none; }
.event { fill: var(--c1) !important; }
.outage { fill: var(--outage); }
.note { fill: transparent; }
.note:hover { fill: var(--text); fill-opacity: 0.08; }
.c0 { --own: var(--c0); } .c1 { --own: var(--c1); } .c2 { --own: var(--c2); } .c3 { --own: var(--c3); }
.l0 { --own: var(--l0); } .l1 { --own: var(--l1); } .l2 { --own: var(--l2); }
.l3 { --own: var(--l3); } .l4 { --own: var(--l4); } .l5 { --own: var(--l5); }
.down { --own: var(--down); }
"""
    + "".join(
        [
            f".f{level} {{ --own: color-mix(in oklab, var(--high) {level * 100 / 8:g}%, var(--low)); }}\n"
            for level in range(9)
        ]
    )
    + """
table { width: 100%; border-collapse: collapse; margin-top: 8px; font-variant-numeric: tabular-nums; }
figure:has(table) { overflow-x: auto; }
th { color: var(--dim); font-weight: 500; font-size: 12.5px; }
th, td { text-align: right; padding: 5px 8px; border-bottom: 1px solid var(--rule); }
th:first-child, td:first-child { text-align: left; padding-left: 0; }
table ~ p { margin-top: 8px; color: var(--dim); overflow-wrap: anywhere; }
td { white-space: nowrap; }
td svg { width: 100%; min-width: 90px; height: 26px; }
.one td:has(svg) { width: 36%; padding-right: 0; }
.verdict { height: 100%; border-left: 5px solid var(--own); overflow-wrap: anywhere; }
.verdict h3 { font-size: 17px; line-height: 1.35; }
.verdict p { display: block; margin: 4px 0 0; }
.verdict div { color: var(--dim); font-size: 13px; margin-top: 8px; }
.verdict details { border: 0; padding: 0; }
b { color: var(--own); }
.holds { --own: var(--c0); } .fails { --own: var(--c1); } .unchecked { --own: var(--c3); }
summary { cursor: pointer; font-weight: 600; }
pre { overflow-x: auto; margin-top: 10px; font: 12.5px/1.5 ui-monospace, "DejaVu Sans Mono", monospace; }
footer { color: var(--dim); font-size: 12.5px; margin-top: 12px; }
@media (max-width: 640px) {
  body { padding: 20px 12px; }
  figure:has(table), details:has(table) { padding-inline: 10px; }
  .several section > [data-name]::before { content: attr(data-name); font-weight: 600; }
  table { font-size: 11px; }
  th, td { padding-inline: 2px; white-space: normal; }
  td:first-child { overflow-wrap: anywhere; }
  .one > .columns:not(.charts) figure { overflow-x: auto; }
  .one > .columns:not(.charts) svg { min-width: 800px; }
}
"""
)
