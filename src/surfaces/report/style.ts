/**
 * The stylesheet of a mesh's HTML report. Healthy states are muted and problems stand out. Each
 * state has a shape as well as a colour, and `style.test.ts` checks that colour-blind readers can
 * tell the colours apart.
 *
 * The CSS variables come from `TOKENS`, which has a light and a dark value for each. The state
 * colours are used only for state: `--ready` is healthy, `--transit` is in progress, `--open` is a
 * failure, and `--conflict` is a conflict. `--ink` is the text colour.
 * The class `.n` is a numeric table cell.
 */
import { TOKENS } from '../console/theme.ts';

const tokens = Object.entries(TOKENS)
  .map(([name, [light, dark]]) => `--${name}:light-dark(${light},${dark});`)
  .join('');

export const STYLE: string = `
:root{color-scheme:light dark;${tokens}
  --sans:Inter,system-ui,"Segoe UI",Roboto,sans-serif;--mono:"JetBrains Mono",ui-monospace,"SF Mono",Menlo,Consolas,monospace}
:root[data-theme=light]{color-scheme:light}
:root[data-theme=dark]{color-scheme:dark}
*{box-sizing:border-box;margin:0}
html{scroll-padding-top:64px;-webkit-text-size-adjust:100%}
body{background:var(--bg);color:var(--ink);font:400 13px/1.5 var(--sans);-webkit-font-smoothing:antialiased;font-variant-numeric:tabular-nums}
code,pre,kbd,ins,del{font-family:var(--mono);font-size:12px}
b,strong{font-weight:600}
a{color:inherit;text-decoration:underline;text-decoration-color:var(--line2);text-underline-offset:3px}
a:hover{text-decoration-color:currentColor}
button{font:inherit;color:inherit;background:none;border:0;cursor:pointer}
:focus-visible{outline:2px solid var(--ink);outline-offset:2px;border-radius:3px}
[tabindex="-1"]:focus{outline:none}
.skip{position:absolute;left:-999px}.skip:focus{left:8px;top:8px;z-index:9;background:var(--ink);color:var(--bg);padding:6px 10px}
.dim{color:var(--ink3)}.open{color:var(--open-ink)}.ready{color:var(--ready-ink)}
kbd{font-size:10.5px;line-height:16px;min-width:18px;padding:0 4px;display:inline-block;text-align:center;border:1px solid var(--line2);border-radius:3px;color:var(--ink3)}

.top{position:sticky;top:0;z-index:5;height:52px;display:flex;align-items:center;gap:20px;padding:0 28px;background:var(--bg);border-bottom:1px solid var(--line)}
.brand{display:flex;align-items:center;gap:10px;font-size:16px;font-weight:600;letter-spacing:-.01em}
.top nav{display:flex;gap:2px;overflow-x:auto;scrollbar-width:none}
.top nav a{padding:5px 9px;border-radius:5px;color:var(--ink2);text-decoration:none;white-space:nowrap}.top nav a:hover{background:var(--raise);color:var(--ink)}
.tools{margin-left:auto;display:flex;gap:6px;flex:none}
.tools button{display:flex;gap:7px;align-items:center;height:30px;padding:0 10px;border:1px solid var(--line2);border-radius:6px;color:var(--ink2)}.tools button:hover{background:var(--raise)}
html:not(.js) .needs-js{display:none!important}

main{max-width:1240px;margin:0 auto;padding:34px 28px 40px}
h1{margin-top:12px;font-size:26px;line-height:1.2;font-weight:600;letter-spacing:-.022em;text-wrap:balance;max-width:32em}
.lede{margin-top:10px;font-size:15px;line-height:1.55;color:var(--ink2);max-width:52em;text-wrap:pretty}.lede b{color:var(--ink)}
.whose{margin-top:10px;color:var(--ink3)}
.pill{display:inline-flex;gap:7px;align-items:center;font-size:11px;font-weight:600;letter-spacing:.05em;text-transform:uppercase;padding:2px 10px 2px 8px;border-radius:99px;border:1px solid currentColor;white-space:nowrap}
.pill i{width:7px;height:7px;background:currentColor;border-radius:50%}.pill.open i{border-radius:0}
.facts{display:grid;grid-template-columns:repeat(auto-fit,minmax(124px,1fr));gap:18px 24px;margin:26px 0 0;padding:18px 0;border-top:1px solid var(--line);border-bottom:1px solid var(--line)}
.facts dt{font-size:11px;color:var(--ink3)}.facts dd{font-size:19px;letter-spacing:-.01em;line-height:1.3}.facts small{font-size:12px;color:var(--ink3);letter-spacing:0}

section{margin-top:44px}
h2{font-size:19px;line-height:1.2;font-weight:600;letter-spacing:-.015em;display:flex;gap:10px;align-items:baseline;flex-wrap:wrap}
h2 small{font-size:13px;font-weight:400;color:var(--ink3);letter-spacing:0}
h3{font-size:14px;font-weight:600;line-height:1.35}
section>.scroll{margin-top:12px}
section>p{margin-top:6px;color:var(--ink2);max-width:62em}
.legend{display:flex;flex-wrap:wrap;gap:6px 18px;list-style:none;padding:0;margin:12px 0 0;font-size:12px;color:var(--ink2)}.legend li{display:flex;gap:7px;align-items:center}

.scroll{position:relative;overflow-x:auto;scrollbar-width:thin}
figure{margin-top:14px}
svg{display:block}svg text{font-family:var(--sans);font-size:11px;fill:var(--ink3);font-variant-numeric:tabular-nums}

.grid{stroke:var(--line)}

table{border-collapse:collapse;width:100%;font-size:12.5px}
th{font-weight:400;color:var(--ink3);font-size:11px;text-align:left;padding:0 14px 5px 0;white-space:nowrap;vertical-align:bottom}
td{padding:5px 14px 5px 0;border-top:1px solid var(--line);vertical-align:top;overflow-wrap:anywhere}
td:first-child{min-width:88px}
td.n,th.n{text-align:right;white-space:nowrap;overflow-wrap:normal;min-width:0}td:last-child,th:last-child{padding-right:0}

article{margin-top:14px;border:1px solid var(--line);border-radius:6px;background:var(--panel);padding:14px 18px;overflow:hidden}
article:target,article:focus{border-color:var(--ink2)}
details{margin-top:10px}
summary{cursor:pointer;color:var(--ink2);font-size:12px;width:fit-content;max-width:100%;padding:2px 0;overflow-wrap:anywhere}summary:hover{color:var(--ink)}
.legend mark{min-width:16px;border-radius:3px;background:var(--transit);color:var(--on-transit);font:700 11px/16px var(--mono);text-align:center;user-select:none}
.none{margin-top:14px;border:1px dashed var(--line2);border-radius:6px;padding:16px 18px;color:var(--ink2)}
footer{margin-top:56px;padding-top:16px;border-top:1px solid var(--line);color:var(--ink3);font-size:12px;overflow-wrap:anywhere}
@media (max-width:760px){
  html{scroll-padding-top:100px}
  .top{height:auto;flex-wrap:wrap;gap:4px 12px;padding:9px 16px 7px}.top nav{order:3;flex-basis:100%;margin:0 -8px}.tools kbd,.tools [data-do=keys]{display:none}
  main{padding:22px 16px 32px}h1{font-size:22px}.lede{font-size:14px}.facts{grid-template-columns:1fr 1fr;gap:14px 16px}
  article{padding:12px 14px}
}
@media print{
  :root,:root[data-theme]{color-scheme:light}
  body{background:#fff;font-size:11px}.top{position:static;padding:0}.top nav,.tools,.skip{display:none!important}main{max-width:none;padding:12px 0}
  article,tr{break-inside:avoid}details::details-content{content-visibility:visible;height:auto}section{margin-top:26px}
  *{-webkit-print-color-adjust:exact;print-color-adjust:exact}
}
@media (prefers-reduced-motion:no-preference){html{scroll-behavior:smooth}}
`;
