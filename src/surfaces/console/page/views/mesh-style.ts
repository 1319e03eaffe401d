/** The styles of the Mesh view. */
export const MESH_STYLE = `
.legend{list-style:none;padding:0;display:flex;flex-wrap:wrap;gap:4px 18px;font-size:12px;color:var(--ink2)}.legend li{display:flex;gap:7px;align-items:center}.legend b{font-weight:500;color:var(--ink)}.hint{margin-left:auto;color:var(--ink3)}
.sw{width:9px;height:9px;display:inline-block;flex:none}.s0{background:var(--ready)}.s1{border:2px solid var(--transit);border-radius:50%}.s2{background:var(--conflict);transform:rotate(45deg) scale(.8)}.s3{background:repeating-linear-gradient(135deg,var(--frozen) 0 3px,transparent 3px 5px)}.s4{border:1px solid var(--ghost)}.s5{background:var(--lost)}
.map{position:relative;margin:8px 6px}.map canvas{display:block;width:100%;height:auto}.map canvas.few{image-rendering:pixelated}.map svg{position:absolute;inset:0;width:100%;height:100%;overflow:visible}
.map rect{fill:transparent;vector-effect:non-scaling-stroke;stroke-width:1.5;cursor:pointer;outline:none}.map rect:hover{stroke:var(--line2)}.map rect.look{stroke:var(--open)}.map rect.chosen,.map rect:focus-visible{stroke:var(--ink);stroke-width:2}
.strips{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,380px),1fr));gap:18px 32px;border-top:1px solid var(--line);padding-top:14px}.strips figcaption{font-size:12px;color:var(--ink3);margin-bottom:6px}.strips figcaption b{color:var(--ink)}
.strips svg{display:block;width:100%;height:auto}.strips .hi{fill:var(--ink);font-weight:500}
.strips .grid{stroke:var(--line)}.strips .way{fill:none;stroke:var(--ready-ink);opacity:.35}.strips .told{fill:none;stroke:var(--ink3);stroke-width:.8}.strips .there{fill:var(--ready-ink)}.strips .late{fill:var(--transit)}.strips .t{stroke:var(--ink);fill:var(--ink);stroke-width:1.3}.strips .window{fill:var(--ready);opacity:.1}
.clusters{display:grid;grid-template-columns:repeat(5,1fr);gap:10px 8px}.clusters>div{display:grid;grid-template-columns:repeat(5,9px);gap:2px}
.feed{list-style:none;padding:0;display:grid;gap:8px;font-size:12px;color:var(--ink2)}.feed li{display:grid;grid-template-columns:60px minmax(0,1fr)}.feed time{color:var(--ink3)}.feed b{color:var(--ink);font-weight:500}
.notes{list-style:none}.answer{display:flex;gap:8px;align-items:flex-start}.answer .said{flex:1}
`;
