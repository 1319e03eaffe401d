/** How the console looks: the tokens of every page of Skein. Healthy recedes, exceptions shine, shape doubles colour. */
import { TOKENS } from './theme.ts';

const tokens = Object.entries(TOKENS)
  .map(([name, [light, dark]]) => `--${name}:light-dark(${light},${dark});`)
  .join('');

export const CONSOLE_STYLE: string = `
:root{color-scheme:light dark;${tokens}
  --sans:Inter,system-ui,"Segoe UI",Roboto,sans-serif;--mono:"JetBrains Mono",ui-monospace,Menlo,Consolas,monospace}
:root[data-theme=light]{color-scheme:light}:root[data-theme=dark]{color-scheme:dark}
*{box-sizing:border-box;margin:0}
body{background:var(--bg);color:var(--ink);font:400 13px/1.5 var(--sans);font-variant-numeric:tabular-nums;-webkit-font-smoothing:antialiased}
#app{min-height:100vh;display:flex;flex-direction:column}
button,input{font:inherit;color:inherit}
button{background:none;border:0;cursor:pointer}button:disabled{opacity:.45;cursor:default}
code{font:400 12px/1.5 var(--mono);overflow-wrap:anywhere}b{font-weight:600}
:focus-visible{outline:2px solid var(--ink);outline-offset:2px;border-radius:3px}#main:focus{outline:none}
.dim{color:var(--ink3)}.open{color:var(--open-ink)}.conflict{color:var(--conflict-ink)}
kbd{font:400 10.5px/16px var(--mono);min-width:18px;padding:0 4px;text-align:center;border:1px solid var(--line2);border-radius:3px;color:var(--ink3)}

.top{height:54px;display:flex;align-items:center;gap:16px;padding:0 24px;border-bottom:1px solid var(--line);flex:none}
.brand{font-size:16px;letter-spacing:-.01em}
.top nav{display:flex;gap:2px}.top nav button{padding:5px 11px;border-radius:5px;color:var(--ink2)}.top nav [aria-current=true]{background:var(--raise);color:var(--ink);font-weight:600}
.top form{flex:1;max-width:520px;margin:0 auto;position:relative}.top input{width:100%;height:32px;padding:0 34px 0 12px;background:var(--panel);border:1px solid var(--line2);border-radius:6px}.top input::placeholder{color:var(--ink3);opacity:1}.top form kbd{position:absolute;right:8px;top:7px}
.live{margin-left:auto;color:var(--ink3);font-size:12px;white-space:nowrap}.live::before{content:"";display:inline-block;width:6px;height:6px;border-radius:50%;background:var(--ready-ink);margin-right:7px;vertical-align:2px}.live.stale{color:var(--open-ink)}.live.stale::before{background:var(--open);border-radius:0}
.theme{color:var(--ink2);padding:4px 8px;border-radius:5px}.theme:hover{background:var(--raise)}
.halt{color:var(--open-ink);font-weight:600;border:1px solid var(--open);border-radius:6px;height:32px;padding:0 14px}.halt:hover{background:var(--raise)}
.halted{padding:9px 24px;background:var(--open);color:#fff;font-weight:500}:root[data-theme=dark] .halted{color:#1a0702}.halted code{font-weight:600}
.pill{font-size:11px;font-weight:600;letter-spacing:.04em;padding:2px 9px;border-radius:99px;border:1px solid currentColor;white-space:nowrap;color:var(--ink2)}.pill.ready{color:var(--ready-ink)}.pill.open{color:var(--open-ink)}
.answer{display:flex;gap:20px;justify-content:space-between;align-items:flex-start;padding:12px 24px;border-bottom:1px solid var(--line);background:var(--panel)}.answer>button{color:var(--ink2);flex:none}

main{flex:1;display:flex;min-width:0}main.wait{align-items:center;justify-content:center;color:var(--ink3)}
.view{flex:1;min-width:0;display:grid;grid-template-columns:minmax(0,1fr) 340px}.view.empty{display:block;padding:60px 24px;max-width:720px;margin:0 auto}
.main{min-width:0;padding:20px 24px 28px;display:flex;flex-direction:column;gap:14px}
.head{display:flex;justify-content:space-between;gap:14px 30px;flex-wrap:wrap;align-items:flex-end}
h1{font-size:25px;line-height:1.2;font-weight:600;letter-spacing:-.02em}.lede{margin-top:5px;color:var(--ink2);max-width:60em}.lede b{color:var(--ink)}
.facts{display:flex;gap:26px;flex-wrap:wrap}.facts dt{font-size:11px;color:var(--ink3)}.facts dd{font-size:17px;letter-spacing:-.01em}.facts small{font-size:12px;color:var(--ink3)}
.notes{list-style:none;padding:9px 14px;border-left:2px solid var(--open);background:var(--panel);color:var(--ink2)}
.legend{list-style:none;padding:0;display:flex;flex-wrap:wrap;gap:4px 18px;font-size:12px;color:var(--ink2)}.legend li{display:flex;gap:7px;align-items:center}.legend b{font-weight:500;color:var(--ink)}.hint{margin-left:auto;color:var(--ink3)}
.sw{width:9px;height:9px;display:inline-block;flex:none}.s0{background:var(--ready)}.s1{border:2px solid var(--transit);border-radius:50%}.s2{background:var(--conflict);transform:rotate(45deg) scale(.8)}.s3{background:repeating-linear-gradient(135deg,var(--frozen) 0 3px,transparent 3px 5px)}.s4{border:1px solid var(--ghost)}.s5{background:var(--lost)}
.map{position:relative}.map canvas{display:block;width:100%;height:auto}.map canvas.few{image-rendering:pixelated}.map svg{position:absolute;inset:0;width:100%;height:100%;overflow:visible}
.map rect{fill:transparent;stroke-width:1.5;cursor:pointer;outline:none}.map rect:hover{stroke:var(--line2)}.map rect.look{stroke:var(--open)}.map rect.chosen,.map rect:focus-visible{stroke:var(--ink);stroke-width:2.5}
.strips{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,380px),1fr));gap:18px 32px;border-top:1px solid var(--line);padding-top:14px}figcaption{font-size:12px;color:var(--ink3);margin-bottom:6px}figcaption b{color:var(--ink)}
figure svg{display:block;width:100%;height:auto}svg text{font:400 11px var(--sans);fill:var(--ink3)}svg .hi{fill:var(--ink);font-weight:500}
.grid{stroke:var(--line)}.way{fill:none;stroke:var(--ready-ink);opacity:.35}.told{fill:none;stroke:var(--ink3);stroke-width:.8}.there{fill:var(--ready-ink)}.late{fill:var(--transit)}.t{stroke:var(--ink);fill:var(--ink);stroke-width:1.3}.window{fill:var(--ready);opacity:.1}

.inspect{border-left:1px solid var(--line);background:var(--panel);padding:20px 22px;display:flex;flex-direction:column;gap:13px;min-width:0}
.ihead{display:flex;gap:8px;align-items:center;flex-wrap:wrap}.ihead h2{margin-right:auto}h2{font-size:21px;line-height:1.1;font-weight:600;letter-spacing:-.02em}h2 small{font-size:13px;font-weight:400;color:var(--ink3);letter-spacing:0}
h2.small{font-size:12px;letter-spacing:0;line-height:1.5}h2.small:not(:first-child){border-top:1px solid var(--line);padding-top:13px}
.clusters{display:grid;grid-template-columns:repeat(5,1fr);gap:10px 8px}.clusters>div{display:grid;grid-template-columns:repeat(5,9px);gap:2px}
.plan,.said{display:grid;gap:3px;font-size:12px;color:var(--ink2);border:1px solid var(--line2);border-radius:6px;padding:10px 12px;overflow-wrap:anywhere}.plan b{color:var(--ink)}.answer .said{border:0;padding:0;font-size:13px}.said.bad{border-color:var(--open);color:var(--open-ink)}
.acts{display:flex;gap:8px}.acts button{flex:1;min-height:34px;border:1px solid var(--line2);border-radius:6px;font-weight:500}.acts button:hover:enabled{background:var(--raise)}
.feed{list-style:none;padding:0;display:grid;gap:8px;font-size:12px;color:var(--ink2)}.feed li{display:grid;grid-template-columns:60px minmax(0,1fr)}.feed time{color:var(--ink3)}.feed b{color:var(--ink);font-weight:500}
.rows{list-style:none;padding:0;display:grid;gap:2px}.rows button{width:100%;display:grid;grid-template-columns:34px 1fr;gap:0 8px;text-align:left;padding:6px 8px;border-radius:5px}.rows button .dim{grid-column:2;font-size:12px}.rows [aria-current=true]{background:var(--raise)}.rows button:hover{background:var(--raise)}
.tasks{list-style:none;padding:0}.tasks li{display:grid;grid-template-columns:14px minmax(0,1fr);gap:12px;padding:11px 0;border-top:1px solid var(--line)}.tasks p{margin-top:4px;color:var(--ink2);font-size:12.5px}
.tasks b+.dim{margin-left:8px}.tasks p .dim{margin-right:5px}
.mark{width:11px;height:11px;margin-top:4px;border-radius:50%}.landed .mark{background:var(--ready-ink)}.working .mark{border:2.5px solid var(--transit)}.waiting .mark{border:1.5px dashed var(--ghost)}.left .mark{border:2.5px solid var(--open);border-radius:0}.tasks .held .mark{background:var(--conflict);border:0;border-radius:0;transform:rotate(45deg) scale(.85)}.why.review{border-color:var(--conflict)}
.why{display:block;margin:4px 0 0;padding:6px 10px;border-left:2px solid var(--open);background:var(--panel);font:400 11.5px/1.5 var(--mono);white-space:pre-wrap;overflow-wrap:anywhere}

dialog{margin:auto;width:500px;max-width:calc(100vw - 24px);border:1px solid var(--line2);border-radius:10px;background:var(--panel);color:var(--ink);padding:24px 26px}dialog[open]{display:grid;gap:15px}dialog::backdrop{background:rgb(5 8 10/.6)}
fieldset{border:0;padding:0;display:grid;gap:2px}legend{font-size:12px;color:var(--ink3);margin-bottom:4px;padding:0}fieldset label{display:flex;gap:10px;align-items:baseline;padding:6px 8px;margin:0 -8px;border-radius:5px;color:var(--ink2)}fieldset label:has(:checked){background:var(--raise)}fieldset b{color:var(--ink);display:inline-block;min-width:60px}input[type=radio]{accent-color:var(--ink);translate:0 1px}
.hold{position:relative;overflow:hidden;border-color:var(--open)!important;color:var(--open-ink)}.hold::after{content:"";position:absolute;left:0;bottom:0;height:3px;width:0;background:var(--open)}.hold.held::after{width:100%;transition:width .8s linear}

@media(max-width:900px){.view{grid-template-columns:minmax(0,1fr)}.inspect{border-left:0;border-top:1px solid var(--line)}.top{height:auto;flex-wrap:wrap;padding:10px 14px;gap:8px 12px}.top form{order:9;flex-basis:100%;max-width:none}.main{padding:16px 14px}.legend .hint{display:none}.halt{margin-left:auto}}
@media(prefers-reduced-motion:reduce){*{transition:none!important}}
`;
