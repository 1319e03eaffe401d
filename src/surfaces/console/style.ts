/** How the console looks: the tokens of every page of Skein. Healthy recedes, exceptions shine, shape doubles colour. */
import { TOKENS } from './theme.ts';

const tokens = Object.entries(TOKENS)
  .map(([name, [light, dark]]) => `--${name}:light-dark(${light},${dark});`)
  .join('');

export const CONSOLE_STYLE: string = `
:root{color-scheme:light dark;${tokens}
  --sans:Inter,-apple-system,BlinkMacSystemFont,"Segoe UI",Roboto,Arial,sans-serif;--mono:"JetBrains Mono",ui-monospace,Menlo,Consolas,monospace;scroll-padding:70px}
:root[data-theme=light]{color-scheme:light}:root[data-theme=dark]{color-scheme:dark}
*{box-sizing:border-box;margin:0}
body{background:var(--bg);color:var(--ink);font:400 13px/1.5 var(--sans);font-variant-numeric:tabular-nums;-webkit-font-smoothing:antialiased;overflow-wrap:break-word}
button,input,select,textarea{font:inherit;color:inherit}button{background:none;border:0;padding:0;cursor:pointer}
a{color:var(--ready-ink);text-decoration-color:var(--line2);text-underline-offset:3px}a:hover{text-decoration-color:currentColor}
h1{font-size:24px;line-height:1.25;letter-spacing:-.02em;overflow-wrap:anywhere}h2{font-size:14px}h3{font-size:13px}h1,h2,h3,b{font-weight:600}
code,.mono{font:400 12px/1.5 var(--mono)}code{overflow-wrap:anywhere}time{white-space:nowrap}
kbd{display:inline-block;font:400 11px/18px var(--mono);min-width:20px;padding:0 5px;text-align:center;border:1px solid var(--line2);border-radius:4px;color:var(--ink2)}
svg text{font:400 11px var(--sans);fill:var(--ink3)}
:focus-visible{outline:2px solid var(--ink);outline-offset:2px}main:focus{outline:none}
.dim{color:var(--ink3)}.hidden{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%);white-space:nowrap}
.tone-ok{--fill:var(--ready);--tone:var(--ready-ink)}.tone-busy{--fill:var(--transit);--tone:var(--transit-ink)}.tone-review{--fill:var(--conflict);--tone:var(--conflict-ink)}.tone-bad{--fill:var(--open);--tone:var(--open-ink)}.tone-idle{--fill:var(--ghost);--tone:var(--ink2)}.toned{color:var(--tone)}
.icon{width:18px;height:18px;flex:none;fill:none;stroke:currentColor;stroke-width:1.5;stroke-linejoin:round;stroke-linecap:round}
.stack{display:flex;flex-direction:column;gap:16px;min-width:0}.row{display:flex;gap:8px 10px;align-items:center;flex-wrap:wrap;min-width:0}.row.end{justify-content:flex-end}.row:empty{display:none}
.columns{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,380px),1fr));gap:16px;align-items:start}

.skip{position:fixed;z-index:9;left:8px;top:-60px;padding:8px 14px;border-radius:6px;background:var(--ink);color:var(--bg)}.skip:focus{top:8px}
.top{position:sticky;top:0;z-index:4;height:52px;display:flex;align-items:center;gap:6px;padding:0 16px 0 22px;border-bottom:1px solid var(--line);background:var(--bg);white-space:nowrap}
.brand{display:flex;gap:9px;align-items:center;font-size:16px;letter-spacing:-.01em;fill:currentColor}
.where{margin-left:14px;padding-left:18px;border-left:1px solid var(--line2);color:var(--ink2);overflow:hidden;text-overflow:ellipsis}
.connection{margin:0 8px 0 auto;padding-left:8px;color:var(--ink2);font-size:12px}.connection::before{content:"";display:inline-block;width:7px;height:7px;border-radius:50%;background:var(--tone);margin-right:7px}
.tool{display:flex;gap:7px;align-items:center;height:32px;padding:0 8px;border-radius:6px;color:var(--ink2)}.tool:hover{background:var(--raise);color:var(--ink)}.person{margin-right:6px}.person>span{max-width:320px;overflow:hidden;text-overflow:ellipsis}.person .dim{font-size:12px;margin-left:4px}
.rail{position:fixed;z-index:3;inset:52px auto 0 0;width:86px;padding:10px 7px;display:flex;flex-direction:column;gap:3px;border-right:1px solid var(--line);background:var(--bg);overflow-y:auto}
.rail a{position:relative;display:grid;justify-items:center;gap:4px;padding:10px 0 7px;border-radius:7px;font-size:11.5px;color:var(--ink2);text-decoration:none;outline-offset:-2px}.rail .icon{width:20px;height:20px}.rail a:hover,.rail [aria-current]{background:var(--raise);color:var(--ink)}.rail [aria-current]{font-weight:600}
.count{padding:0 6px;border-radius:9px;font-size:11px;font-weight:600;line-height:17px;background:var(--raise);color:var(--ink2)}.rail .count{position:absolute;top:3px;left:calc(50% + 6px);background:var(--conflict);color:var(--bg)}
#main{margin-left:86px;padding:22px 28px 48px}#main>.notice{margin-bottom:16px}main:has(.view h1) .untitled{display:none}.stale{filter:saturate(.25)}.lost{justify-content:space-between}
.gate{width:min(420px,100% - 32px);margin:16vh auto 0;padding:28px;display:grid;gap:18px;border:1px solid var(--line);border-radius:10px;background:var(--panel)}

.page-head,.panel-head{display:flex;justify-content:space-between;align-items:center;gap:10px 24px;flex-wrap:wrap}.page-head>div{min-width:0}.lede{margin-top:4px;color:var(--ink2);max-width:70em}.lede b{color:var(--ink)}
.trail{margin-bottom:4px;font-size:12px}.trail a{color:var(--ink2);text-decoration:none}.trail a:hover{color:var(--ink)}.trail a::after{content:"/";margin:0 8px;color:var(--ink3)}
.panel,.stats>div,.table,.graph,.timeline,.empty{border:1px solid var(--line);border-radius:8px;background:var(--panel)}
.panel{padding:14px 16px 16px;display:flex;flex-direction:column;gap:12px;min-width:0}.panel :is(.table,.graph,.timeline,.empty){border:0}.panel .table{margin:0 -16px;border-radius:0}.panel>.table:last-child{margin-bottom:-10px}.panel .empty{padding:20px}.panel .timeline{padding:0}
.split{display:grid;grid-template-columns:minmax(0,1fr);gap:16px;align-items:start}.split:has(>.side){grid-template-columns:minmax(0,1fr) 360px}
.stats{display:flex;flex-wrap:wrap;gap:10px}.stats>div{flex:1 1 0;padding:11px 16px 12px;min-width:fit-content}.stats dt{min-width:64px}.stats dt,.stats small{font-size:12px;color:var(--ink3)}.stats b{font-size:21px;font-weight:500;letter-spacing:-.02em;color:var(--tone,inherit)}
.meter{display:block;height:4px;margin-top:5px;border-radius:2px;background:var(--line);overflow:hidden}.meter i{display:block;height:100%;background:var(--fill,var(--ready))}
.facts{display:grid;grid-template-columns:fit-content(40%) minmax(0,1fr);gap:6px 20px;align-items:baseline}.facts dt{color:var(--ink3)}.facts dd{overflow-wrap:anywhere}
.badge{display:inline-flex;gap:6px;align-items:center;width:fit-content;padding:0 9px;border-radius:99px;font-size:11.5px;font-weight:500;line-height:20px;white-space:nowrap;color:var(--tone);border:1px solid color-mix(in srgb,var(--fill) 45%,transparent)}
.badge::before{content:"";width:7px;height:7px;flex:none;border-radius:50%;background:var(--tone)}.badge.tone-busy::before{background:none;border:2px solid}.badge.tone-review::before{border-radius:0;transform:rotate(45deg) scale(.9)}.badge.tone-bad::before{border-radius:0}.badge.tone-idle::before{background:none;border:1px solid}
.notice{padding:10px 14px;border:1px solid var(--line);border-left:3px solid var(--fill,var(--line2));border-radius:6px;background:var(--panel);overflow-wrap:anywhere;white-space:normal}.failure,.said{display:grid;gap:5px;justify-items:start;text-align:left}.failure>b{color:var(--tone)}.notice:not(.row,.failure)>.button{margin-left:12px}.row>.failure{flex-basis:100%;order:9}
.tabs{display:flex;gap:4px;box-shadow:inset 0 -1px var(--line);overflow-x:auto;flex:none}.tabs a{display:flex;gap:7px;align-items:center;padding:8px 12px;color:var(--ink2);text-decoration:none;white-space:nowrap;border-bottom:2px solid transparent;outline-offset:-2px}.tabs a:hover{color:var(--ink)}.tabs [aria-current=true]{color:var(--ink);font-weight:600;border-color:var(--ink)}
.load{display:contents}.empty{display:grid;gap:8px;justify-items:center;padding:52px 24px;text-align:center;color:var(--ink2)}.empty>b{font-size:15px;color:var(--ink)}.empty p{max-width:46em}.empty>code{margin-top:6px;padding:7px 14px;border-radius:6px;background:var(--raise);color:var(--ink)}
.skeleton{display:grid;gap:10px}.skeleton i{height:38px;border-radius:6px;background:var(--raise);animation:pulse 1s infinite alternate}@keyframes pulse{to{opacity:.4}}

.button{position:relative;display:inline-flex;gap:7px;align-items:center;justify-content:center;min-height:32px;padding:0 13px;border:1px solid var(--line2);border-radius:6px;background:var(--panel);color:var(--ink);font-weight:500;white-space:nowrap;text-decoration:none}.button:hover{background:var(--raise)}.button .icon{width:14px;height:14px}td .button{min-height:28px;padding:0 10px}
.button.primary{background:var(--ink);border-color:var(--ink);color:var(--bg)}.button.primary:hover{background:var(--ink2)}.button.danger{color:var(--open-ink);border-color:var(--open)}.halt .icon{fill:currentColor}
.button:is(:disabled,[aria-disabled=true]){opacity:.45;cursor:not-allowed}.button[aria-busy=true]{cursor:progress}.button[aria-busy=true]::before{content:"";width:11px;height:11px;border:2px solid;border-right-color:transparent;border-radius:50%;animation:spin .8s linear infinite}@keyframes spin{to{rotate:1turn}}
.hold{overflow:hidden;touch-action:none;user-select:none}.hold::after{content:"";position:absolute;left:0;bottom:0;height:3px;width:0;background:var(--open)}.hold.held::after{width:100%;transition:width .8s linear}
input:not([type=radio],[type=checkbox]),select,textarea{min-height:32px;max-width:100%;padding:5px 10px;border:1px solid var(--line2);border-radius:6px;background:var(--panel);color:var(--ink);outline-offset:-1px}textarea{resize:vertical}::placeholder{color:var(--ink3);opacity:1}input{accent-color:var(--ink)}[type=radio],[type=checkbox]{translate:0 2px;flex:none}
.search{flex:1 1 220px;max-width:480px}.search input{width:100%}.select{display:flex;gap:8px;align-items:center;color:var(--ink3);max-width:100%}.select select{min-width:0}.field{display:grid;gap:5px;color:var(--ink2)}
fieldset{border:0;padding:0;display:grid;gap:2px;min-width:0}legend{font-size:12px;color:var(--ink3);margin-bottom:4px;padding:0}fieldset label{display:flex;gap:10px;align-items:baseline;padding:6px 8px;margin:0 -8px;border-radius:5px;color:var(--ink2)}fieldset label:has(:checked){background:var(--raise)}fieldset b{color:var(--ink);display:inline-block;min-width:60px}
dialog{margin:auto;width:520px;max-width:calc(100vw - 24px);border:1px solid var(--line2);border-radius:10px;background:var(--panel);color:var(--ink);padding:22px 24px;white-space:normal;text-align:left;box-shadow:0 20px 60px #0005}dialog[open]{display:grid;grid-template-columns:minmax(0,1fr);gap:16px}dialog>h2{font-size:18px;letter-spacing:-.01em}dialog::backdrop{background:#05080a99}
.toasts{position:fixed;z-index:5;right:20px;bottom:20px;display:grid;gap:8px;max-width:min(440px,100vw - 40px);pointer-events:none}.toasts>div{display:flex;gap:14px;align-items:flex-start;justify-content:space-between;box-shadow:0 6px 24px #0003}.toasts :is(button,a){pointer-events:auto}.toasts button{width:20px;flex:none;color:var(--ink2)}

.table{overflow-x:auto;position:relative}.table table{width:100%;border-collapse:collapse}.table :is(th,td){padding:9px 16px;text-align:left}.table th{font-size:12px;font-weight:500;color:var(--ink3);white-space:nowrap}.table td{border-top:1px solid var(--line);unicode-bidi:isolate;max-width:44em}
.table .number{text-align:right;white-space:nowrap}.table:has(.wide) td:not(.wide){white-space:nowrap}.table .wide{width:100%;min-width:12em;overflow-wrap:anywhere}.table td code{overflow-wrap:inherit}.table td>.row{flex-wrap:nowrap}.table td>.row:has(.failure){flex-wrap:wrap}.linked{cursor:pointer}.linked td:first-child>a{color:var(--ink);font-weight:500;text-decoration:none}
.linked:hover,.table tr:focus-within,:is(.table tr,.lane)[aria-current=true]{background:var(--raise)}[data-row]{outline-offset:-2px}.pager{display:flex;gap:8px;align-items:center;justify-content:flex-end}
.code{padding:10px 12px;max-height:480px;overflow:auto;border:1px solid var(--line);border-radius:6px;background:var(--bg);font:400 12px/1.6 var(--mono);white-space:pre-wrap;overflow-wrap:anywhere}.copy{float:right;position:sticky;top:0;margin-left:12px;font:11px/19px var(--sans);color:var(--ink3)}.copy:hover{color:var(--ink)}.more{margin-left:6px;font-family:var(--sans);color:var(--ready-ink);text-decoration:underline}
.json summary{width:fit-content;cursor:pointer;color:var(--ink3)}.json details>:not(summary){margin-left:16px}.json-number,.json-boolean{color:var(--ready-ink)}
.graph{overflow:auto;max-height:70vh}.graph-linked{position:relative;margin:auto}.graph:has(.graph-loose .node) .graph-linked{margin:0 0 -16px}.graph-linked .node{position:absolute}.graph-loose{display:flex;flex-wrap:wrap;gap:12px;padding:16px}.graph-loose:empty{display:none}.dense .graph-loose{gap:4px}.graph svg{display:block;overflow:visible}.graph path{fill:none;stroke:var(--ghost)}.graph .strong{stroke:var(--ink);stroke-width:1.6}.graph text{paint-order:stroke;stroke:var(--panel);stroke-width:5px}
.node{display:grid;align-content:center;padding:0 10px;border:1px solid var(--line2);border-left:3px solid var(--fill);border-radius:6px;background:var(--bg);color:var(--ink);text-decoration:none;line-height:17px}.node>*{overflow:hidden;text-overflow:ellipsis;white-space:nowrap}.node>span{font-size:11.5px;color:var(--ink2)}a.node:hover{background:var(--raise)}.node[aria-current=true]{box-shadow:0 0 0 2px var(--ink)}.dense .node{padding:0;border:0;border-radius:2px;background:var(--fill)}
.timeline{padding:8px 10px 10px}.lane{display:grid;grid-template-columns:minmax(80px,22%) minmax(0,1fr) 72px;gap:12px;align-items:center;height:30px;padding:0 6px;border-radius:4px}.lane>:is(a,span){overflow:hidden;text-overflow:ellipsis;white-space:nowrap}.lane>a{color:var(--ink);text-decoration:none}.lane>:last-child{text-align:right;font-size:12px}
.lane>div{position:relative;height:100%;border-right:1px solid var(--line);background:linear-gradient(90deg,var(--line) 1px,transparent 0) 0/25%}.axis>div{display:flex;justify-content:space-between;align-items:center;border:0;background:none;font-size:11px;color:var(--ink3)}
.bar{position:absolute;top:5px;height:20px;min-width:3px;border-radius:3px;background:var(--tone);color:var(--panel);font-size:11px;font-weight:500;line-height:20px;text-indent:6px;overflow:hidden;white-space:nowrap;text-decoration:none}.bar.tone-idle{background:var(--raise);color:var(--ink2);box-shadow:inset 0 0 0 1px var(--line2)}

@media(min-width:1101px){.side{position:sticky;top:68px;max-height:calc(100vh - 84px);overflow:auto}.side>*{flex:none}}
@media(max-width:1100px){.split:has(>.side){grid-template-columns:minmax(0,1fr)}.person .dim{display:none}}
@media(max-width:700px){.top{padding:0 12px;gap:2px}.where,.keys,.person>span,.table .optional{display:none}.rail{inset:auto 0 0;width:auto;flex-direction:row;gap:0;padding:4px;border:0;border-top:1px solid var(--line)}.rail a{flex:1;font-size:11px;padding:7px 0 4px}#main{margin:0;padding:16px 12px 84px}h1{font-size:20px}.connection{font-size:0;margin-right:0}.connection::before{vertical-align:middle}.toasts{bottom:72px}.table .wide{min-width:9em}.table :is(th,td){padding:9px 10px}.stats{gap:8px}}
@media(prefers-reduced-motion:reduce){*,::before{animation:none!important}}
`;
