/**
 * Renders the HTML report of a mesh: many agents that act at one target time, T. It shows the commands sent, when each agent was
 * notified and was ready, and how well their latency was predicted. The page is self-contained and works without JavaScript. All
 * figures are measured, and shown with the machine's load where that matters. The same data always gives the same bytes.
 *
 * In the report's data:
 * - `moments` are snapshots of all agents' states. Their `counts` are indexed like `AGENT_STATES`.
 * - `story` lists the commands with their output (`says`).
 * - An `OperationPicture` has the measurements of one operation. It began at the time `at`, and `target` is its T. Of its
 * `invited` agents, `inWindow` committed within `windowMs` of T. `offUs` is their offset from T in microseconds, and `told`
 * counts the instructions that were sent to them.
 */
import {
  AGENT_STATES,
  type Calibration,
  escalatedText,
  MESH_ARRIVAL,
  type MeshReport,
  type Moment,
  type OperationPicture,
} from '../../compat/mesh/index.ts';
import { formatDuration } from '../../core/kernel/duration.ts';
import { meshMap } from './mesh-map.ts';
import { type Markup, markup, short } from './markup.ts';
import { pageDocument } from './page-document.ts';

/** Agents are grouped into classes by their typical latency. `CLASS_NAMES` describes each class. */
const CLASSES = ['A', 'B', 'C', 'D', 'E', 'F'];
const CLASS_NAMES = ['edge', 'serverless', 'persistent', 'GPU', 'local', 'human'];
const LOST = 4; // the index of `lost` in `AGENT_STATES`
/** The dash patterns that distinguish the classes' lines in the calibration chart. */
const CLASS_DASHES = ['', '5 3', '2 3', '9 3', '1 3'];

const MESH_STYLE = `
.map{position:relative;margin-top:12px;max-width:100%}.map img{display:block;width:100%;height:auto;image-rendering:pixelated}
.map .dark{display:none}@media (prefers-color-scheme:dark){:root:not([data-theme=light]) .map .dark{display:block}:root:not([data-theme=light]) .map .light{display:none}}
:root[data-theme=dark] .map .dark{display:block}:root[data-theme=dark] .map .light{display:none}
.map svg{position:absolute;inset:0;width:100%;height:100%}.map rect{fill:transparent;stroke-width:1.5}.map rect:hover{stroke:var(--ink)}.map rect.look{stroke:var(--open)}
.d-told{fill:none;stroke:var(--ink3);stroke-width:.8}.d-ready{fill:var(--ready-ink)}.d-late{fill:var(--transit)}.wide svg{width:100%;max-width:760px;height:auto}
.moments{display:grid;gap:26px;margin-top:6px}.moments h3{display:flex;gap:10px;flex-wrap:wrap;align-items:baseline}.moments h3 small{font-weight:400;color:var(--ink3);font-size:12px}
.strips{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,460px),1fr));gap:34px 40px}.strips section{min-width:0}
.strips figure svg{width:100%;height:auto;overflow:visible}@media(max-width:640px){.strips figure svg text{font-size:17px}}.hi{fill:var(--ink)}.strong{font-weight:600}
.sw{width:10px;height:10px;flex:none;display:inline-block}.sw.ready{background:var(--ready)}.sw.transit{border:2px solid var(--transit);border-radius:50%}.sw.conflict{background:var(--conflict);transform:rotate(45deg) scale(.8)}.sw.frozen{background:repeating-linear-gradient(135deg,var(--frozen) 0 3px,transparent 3px 5px)}.sw.lost{border:1px solid var(--ghost)}.sw.person{background:var(--lost)}
.story{list-style:none;padding:0;margin-top:14px;display:grid;gap:14px}.story li{display:grid;grid-template-columns:64px minmax(0,1fr);gap:2px 14px}.story time{color:var(--ink3);font-size:12px;padding-top:1px}.story code{color:var(--ink);overflow-wrap:anywhere}.story p{color:var(--ink2);grid-column:2;margin:0}.story p.bad{color:var(--open-ink)}
@media (max-width:760px){.story li{grid-template-columns:minmax(0,1fr)}.story p{grid-column:1}}
`;

const formatCount = (value: number): string => String(Math.round(value)).replaceAll(/\B(?=(\d{3})+$)/g, ',');
/** Formats a percentage, rounded down so that it shows 100 only if nothing is missing. */
const percent = (part: number, of: number): string =>
  of === 0 ? '0' : part === of ? '100' : (Math.floor((10_000 * part) / of) / 100).toFixed(2);
const formatTimeOfDay = (at: number): string => new Date(at).toISOString().slice(11, 19);

export function meshPage(data: MeshReport): string {
  const { status, moments, operations, story, kpis } = data;
  // Choose the operation that the page features. The charts show times relative to T, so it must have a target time. Prefer the
  // newest broadcast (`sync`) that went to most of the agents, and otherwise take the newest operation.
  const timed = operations.filter((operation) => operation.timed !== false);
  const broadcasts = timed.filter(({ verb, told: sent }) => verb === 'sync' && sent > status.agents / 2);
  const featured = broadcasts[0] ?? timed[0] ?? null;
  // Show the snapshot with the most lost agents, and the last snapshot. The others are collapsed.
  const worst = moments.toSorted((a, b) => b.counts[LOST]! - a.counts[LOST]!)[0]!;
  const shown = moments.filter((moment) => moment === moments.at(-1) || (moment === worst && worst.counts[LOST]! > 0));
  const collapsed = moments.filter((moment) => !shown.includes(moment));
  const invited = featured?.invited ?? 0;
  // Synthetic agents run none of the user's code. See `workText` for the values of `work`.
  const agents = data.work === 'none' || data.work === 'pace' ? 'synthetic agents' : 'agents';
  const headline =
    featured === null
      ? `${formatCount(status.agents)} ${agents}`
      : `${formatCount(featured.inWindow)} ${agents} committed at the same instant`;
  const body = markup`<a class="skip" href="#top">Skip to the report</a>
    <header class="top">
      <div class="brand">skein</div>
      <nav aria-label="Sections">
        <a href="#formation">Dispatch</a><a href="#arrival">Arrival</a><a href="#map">Map</a><a href="#calibration">Calibration</a><a href="#story">Commands</a><a href="#kpis">Metrics</a>
      </nav>
      <div class="tools"><button type="button" class="needs-js" data-do="theme"><kbd>t</kbd>Theme</button></div>
    </header>
    <main id="top" tabindex="-1">
      <span class="pill ${status.mode === 'FULL' ? 'ready' : 'open'}"><i></i>${status.mode}</span>
      <h1>${headline}.</h1>
      ${featured !== null && markup`<p class="lede">${leadParagraph(featured, invited, data)}</p>`}
      <p class="whose">${new Date(data.at).toISOString().slice(0, 16).replace('T', ' ')} UTC, on one machine in ${data.hosts} host threads, load ${data.load.toFixed(1)}. ${workText(data.work)}</p>
      ${featured !== null && facts(featured, invited, data)}
      ${status.escalated !== null && markup`<section id="escalated"><h2>Escalated <small>conflicts that no rule resolved in time</small></h2>${escalatedText(status, data.at).map((text) => markup`<p>${short(text, 300)}</p>`)}</section>`}
      ${
        featured !== null &&
        markup`<div class="strips">
        <section id="formation"><h2>Dispatch <small>when each class received the update, so that all are ready at the target time T</small></h2>${dispatchChart(featured)}</section>
        <section id="arrival"><h2>Arrival <small>when each agent committed, on its own clock</small></h2>${arrivalChart(featured, invited, data.load)}</section>
      </div>`
      }
      <section id="map">
        <h2>Map <small>one cell per agent, grouped into clusters and ten by ten sectors</small></h2>
        <ul class="legend">${AGENT_STATES.map((name) => markup`<li><i class="sw ${name}"></i>${name === 'person' ? 'human (approves in advance)' : name}</li>`)}</ul>
        <div class="moments">${shown.map((moment) => renderMap(moment, moment === moments.at(-1)))}</div>
        ${collapsed.length > 0 && markup`<details><summary>${collapsed.length} more snapshots</summary><div class="moments">${collapsed.map((moment) => renderMap(moment, false))}</div></details>`}
      </section>
      <section id="calibration"><h2>Calibration <small>a 90 % latency prediction should hold in 90 % of cases</small></h2>${calibrationChart(data.calibration)}</section>
      <section id="story"><h2>Commands <small>sent to the mesh, with its replies</small></h2>
        <ol class="story">${story.map((entry) => markup`<li><time>${formatTimeOfDay(entry.at)}</time><code>${short(entry.command, 300)}</code>${entry.says.slice(0, 12).map((text) => markup`<p class="${entry.ok ? '' : 'bad'}">${short(text, 300)}</p>`)}</li>`)}</ol>
      </section>
      <section id="kpis"><h2>Metrics <small>from ${formatCount(kpis.operations)} ledger entries, one per operation</small></h2>
        <div class="scroll"><table><thead><tr><th>Metric</th><th class="n">Measured</th><th>Target</th></tr></thead>
        <tbody>${kpis.rows.map(({ name, label = name, value, target, met }) => markup`<tr><td>${label}</td><td class="n ${met === false ? 'open' : ''}">${value}</td><td class="dim">${target}</td></tr>`)}</tbody></table></div>
      </section>
      <footer><p>All figures were measured on the running mesh. Latencies depend on the machine's load average, which was ${data.load.toFixed(1)}.</p></footer>
    </main>`;
  return pageDocument(headline, body, MESH_STYLE);
}

/** Describes the agents' workload. `work` is `none`, `pace` (simulated delays), or the path of the user's module. */
function workText(work: string): string {
  if (work === 'none') return 'Agents ran no workload.';
  return work === 'pace'
    ? 'The workload was simulated: each agent waited on a timer for the typical latency of its class.'
    : `Agents ran ${short(work.split('/').at(-1) ?? work, 60)}.`;
}

function leadParagraph(featured: OperationPicture, invited: number, { status }: MeshReport): Markup {
  const nonParticipants = status.agents - invited;
  return markup`Of ${formatCount(invited)} participating agents, <b>${percent(featured.inWindow, invited)} %</b> committed within ${featured.windowMs} ms of the target time T.
    The update was sent ${formatDuration(featured.target - featured.at)} before T${featured.verb === 'sync' && ' to all of them; the faster ones waited'}.${featured.conflicts > 0 && ` ${formatCount(featured.conflicts)} reported a conflict.`}${nonParticipants > 0 && ` ${formatCount(nonParticipants)} human or offline agents did not take part.`}`;
}

function facts(featured: OperationPicture, invited: number, { kpis, status }: MeshReport): Markup {
  const fact = (name: string, value: string, unit: string): Markup =>
    markup`<div><dt>${name}</dt><dd>${value} <small>${unit}</small></dd></div>`;
  const cascade = kpis.rows.find(({ name }) => name.startsWith('cascade'));
  return markup`<dl class="facts">
    ${fact('Ready within the window', percent(featured.inWindow, invited), '%')}
    ${featured.offUs !== null && fact('Offset from T, p50', (featured.offUs.p50 / 1_000).toFixed(2), 'ms')}
    ${featured.offUs !== null && fact('Offset from T, p99', (featured.offUs.p99 / 1_000).toFixed(1), 'ms')}
    ${fact('Acknowledged', formatCount(featured.committed), `of ${formatCount(invited)}`)}
    ${fact('Mean impedance', status.meanImpedanceMs.toFixed(0), 'ms')}
    ${cascade !== undefined && fact('Cascade, p95', cascade.value.split(' ms')[0]!, 'ms')}
  </dl>`;
}

/** Renders one snapshot as a map. A sector is outlined if more than 5 % of its agents are lost. */
function renderMap(moment: Moment, isNow: boolean): Markup {
  const { width, height, light, dark, sectors } = meshMap(moment);
  const summary = moment.counts
    .flatMap((number, state) => (number === 0 ? [] : [`${formatCount(number)} ${AGENT_STATES[state]}`]))
    .join(', ');
  const box = ({ left, top, width: w, height: h, counts }: (typeof sectors)[number], sector: number): Markup => {
    // 4 is the index `LOST`.
    const lost = counts[4]!;
    const total = counts.reduce((sum, each) => sum + each, 0);
    const text = `sector ${sector}: ${counts.flatMap((number, state) => (number === 0 ? [] : [`${number} ${AGENT_STATES[state]}`])).join(', ')}`;
    return markup`<rect class="${lost * 20 > total ? 'look' : ''}" x="${left - 3}" y="${top - 3}" width="${w + 6}" height="${h + 6}" rx="3"><title>${text}</title></rect>`;
  };
  const image = (theme: string, bytes: string): Markup =>
    markup`<img class="${theme}" width="${width}" height="${height}" alt="Map of the mesh: ${summary}" src="data:image/png;base64,${bytes}">`;
  return markup`<article><h3>${isNow && moment.name === 'now' ? 'Final state' : short(moment.name, 80)}<small>${formatTimeOfDay(moment.at)}, ${summary}</small></h3>
    <div class="map">${image('light', light)}${image('dark', dark)}<svg viewBox="0 0 ${width} ${height}" aria-hidden="true">${sectors.map(box)}</svg></div></article>`;
}

/**
 * The dispatch chart: one row per latency class, with the time before T on a logarithmic scale. Humans (class 5) are left out.
 * `dots` is a sample of a class's agents. Each was instructed `toldMs` before T, and was ready `readyMs` before T.
 */
function dispatchChart(featured: OperationPicture): Markup {
  const width = 620;
  const height = 250;
  const right = 560;
  const classes = featured.classes.filter(({ agentClass }) => agentClass < 5);
  const longestLeadMs = Math.max(
    50,
    featured.target - featured.at,
    ...classes.flatMap(({ dots }) => dots.map(({ toldMs }) => toldMs)),
  );
  const x = (ms: number): number =>
    Math.round(10 * (right - (Math.log10(1 + Math.max(0, ms) / 10) / Math.log10(1 + longestLeadMs / 10)) * (right - 34))) / 10;
  const row = (i: number): number => 34 + (i * (height - 70)) / Math.max(1, classes.length - 1);
  const middle = (height - 36) / 2 + 16;
  const ticks = [10, 30, 100, 300, 1_000, 3_000, 10_000].filter((ms) => ms < longestLeadMs);
  const dot = (cx: number, cy: number, className: string): Markup =>
    markup`<circle cx="${cx}" cy="${Math.round(cy * 10) / 10}" r="1.6" class="${className}" />`;
  return markup`<figure><svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${classes.map(({ agentClass, tookMs }) => `class ${CLASSES[agentClass]}: ready ${tookMs === null ? 'never' : `${Math.round(tookMs.p50)} ms after dispatch`}`).join('; ')}">
    ${ticks.map((ms) => markup`<line class="grid" x1="${x(ms)}" x2="${x(ms)}" y1="14" y2="${height - 22}" /><text x="${x(ms)}" y="${height - 6}" text-anchor="middle">${ms < 1_000 ? `−${ms} ms` : `−${ms / 1_000} s`}</text>`)}
    ${classes.map(({ agentClass, dots, tookMs, told }, i) => {
      const y = row(i);
      // Scatters the dots vertically, so that they do not hide each other.
      const spread = (at: number): number => y + ((at * 7) % 11) - 5;
      const ready = dots.filter(({ readyMs }) => readyMs !== null);
      const first = Math.max(0, ...dots.map(({ toldMs }) => toldMs));
      return markup`<path d="M${x(first)} ${y}L${right} ${middle}" fill="none" stroke="var(--ready-ink)" opacity=".35" />
        ${dots.map(({ toldMs }, at) => dot(x(toldMs), spread(at), 'd-told'))}
        ${ready.map(({ readyMs }, at) => dot(x(readyMs!), spread(at), readyMs! < 0 ? 'd-late' : 'd-ready'))}
        <text class="hi" x="0" y="${y - 10}"><tspan class="strong">${CLASSES[agentClass]!}</tspan> ${CLASS_NAMES[agentClass]!}, ${formatCount(told)}${tookMs !== null && `, ready after ${formatDuration(tookMs.p50)}`}</text>`;
    })}
    <line x1="${right}" x2="${right}" y1="14" y2="${height - 22}" stroke="var(--ink)" stroke-width="1.3" /><circle cx="${right}" cy="${middle}" r="4.5" fill="var(--ink)" /><text class="hi strong" x="${right}" y="${height - 6}" text-anchor="middle">T</text>
  </svg></figure>
  <ul class="legend"><li><svg width="9" height="9" aria-hidden="true"><circle cx="4.5" cy="4.5" r="3" fill="none" stroke="var(--ink3)" /></svg>sent</li><li><svg width="9" height="9" aria-hidden="true"><circle cx="4.5" cy="4.5" r="3.5" fill="var(--ready-ink)" /></svg>ready, waiting for T</li><li><svg width="9" height="9" aria-hidden="true"><circle cx="4.5" cy="4.5" r="3.5" fill="var(--transit)" /></svg>ready too late</li></ul>`;
}

/**
 * A histogram of when the agents committed, relative to T. `arrival` has a count for each bin, and `MESH_ARRIVAL` defines the
 * bins.
 */
function arrivalChart(featured: OperationPicture, invited: number, load: number): Markup {
  const width = 620;
  const height = 250;
  const base = 218;
  const left = 40;
  const { fromMs, toMs, stepMs } = MESH_ARRIVAL;
  const last = Math.max(10, ...featured.arrival.flatMap((number, bin) => (number > 0 ? [fromMs + (bin + 1) * stepMs] : [])));
  const until = Math.min(toMs + stepMs, Math.ceil(last / 5) * 5);
  const from = -5;
  const x = (ms: number): number => Math.round(10 * (left + ((ms - from) / (until - from)) * (width - left - 14))) / 10;
  const top = Math.log10(Math.max(10, ...featured.arrival)) * 1.05;
  const y = (number: number): number => Math.round(10 * (base - (Math.log10(Math.max(1, number)) / top) * (base - 34))) / 10;
  const ticks = Array.from({ length: 20 }, (_, i) => i * (until > 30 ? 10 : until > 12 ? 5 : 2)).filter((ms) => ms <= until);
  const edge = Math.min(featured.windowMs, until);
  return markup`<figure><svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${formatCount(featured.inWindow)} of ${formatCount(invited)} agents committed within ${featured.windowMs} ms of T">
    <rect x="${x(Math.max(from, -featured.windowMs))}" y="20" width="${x(edge) - x(Math.max(from, -featured.windowMs))}" height="${base - 20}" fill="var(--ready)" opacity=".1" />
    ${[1, 10, 100, 1_000, 10_000].filter((number) => Math.log10(number) < top).map((number) => markup`<line class="grid" x1="${left}" x2="${width - 14}" y1="${y(number)}" y2="${y(number)}" /><text x="${left - 6}" y="${y(number) + 4}" text-anchor="end">${number >= 1_000 ? `${number / 1_000}k` : number}</text>`)}
    ${featured.arrival.map((number, bin) => {
      const at = fromMs + bin * stepMs;
      if (number === 0 || at < from) return null;
      const w = Math.max(1, x(at + stepMs) - x(at) - 0.6);
      return markup`<rect x="${x(at)}" y="${y(number)}" width="${w}" height="${Math.max(1.5, base - y(number))}" fill="var(${at >= featured.windowMs ? '--transit' : '--ready'})" />`;
    })}
    <line x1="${x(0)}" x2="${x(0)}" y1="14" y2="${base}" stroke="var(--ink)" stroke-width="1.3" />
    ${ticks.map((ms) => markup`<text class="${ms === 0 ? 'hi strong' : ''}" x="${x(ms)}" y="${base + 18}" text-anchor="middle">${ms === 0 ? 'T' : `+${ms} ms`}</text>`)}
  </svg></figure>
  <p>${formatCount(featured.inWindow)} within ${featured.windowMs} ms, shaded${featured.offUs !== null && `; half of them within ${(featured.offUs.p50 / 1_000).toFixed(2)} ms`}. Load average: ${load.toFixed(1)}. The vertical axis counts agents on a log scale.</p>`;
}

/**
 * Plots how well latencies were predicted, by class. A prediction for the quantile `tau`, such as 0.9, should hold for that share
 * of the latencies. `covered` is the share for which it did. A perfect result lies on the dashed diagonal.
 */
function calibrationChart(rows: readonly Calibration[]): Markup {
  const known = rows.filter(({ predictions }) => predictions > 0);
  if (known.length === 0) return markup`<p class="none">No predictions yet.</p>`;
  const size = 250;
  const left = 44;
  // A logarithmic scale, because the values near 100 % matter most.
  const scale = (share: number): number => Math.min(1, Math.max(0, Math.log10(1 - Math.min(share, 0.9995)) / Math.log10(0.0005)));
  const x = (share: number): number => Math.round(10 * (left + scale(share) * 520)) / 10;
  const y = (share: number): number => Math.round(10 * (size - 24 - scale(share) * (size - 44))) / 10;
  const taus = [0.5, 0.9, 0.95, 0.99, 0.999];
  const classes = [...new Set(known.map(({ agentClass }) => agentClass))];
  return markup`<figure class="wide"><svg viewBox="0 0 620 ${size}" role="img" aria-label="Observed coverage against predicted quantile, by class">
      ${taus.map((tau) => markup`<line class="grid" x1="${left}" x2="600" y1="${y(tau)}" y2="${y(tau)}" /><text x="${left - 6}" y="${y(tau) + 4}" text-anchor="end">${tau * 100} %</text><text x="${x(tau)}" y="${size - 4}" text-anchor="middle">${tau * 100} %</text>`)}
      <path d="M${x(0.5)} ${y(0.5)}L${x(0.999)} ${y(0.999)}" stroke="var(--ink3)" stroke-dasharray="3 3" />
      ${classes.map((name, i) => {
        const points = known.filter(({ agentClass }) => agentClass === name);
        return markup`<path d="${points.map(({ tau, covered }, at) => `${at === 0 ? 'M' : 'L'}${x(tau)} ${y(covered)}`).join('')}" fill="none" stroke="var(--ready-ink)" stroke-width="1.6" stroke-dasharray="${CLASS_DASHES[i % CLASS_DASHES.length]!}" />${points.map(({ tau, covered }) => markup`<circle cx="${x(tau)}" cy="${y(covered)}" r="2.4" fill="var(--ready-ink)" />`)}`;
      })}
    </svg></figure>
    <div class="scroll"><table><thead><tr><th>Class</th><th class="n">Predictions</th>${taus.map((tau) => markup`<th class="n">predicted ${tau * 100} %</th>`)}</tr></thead>
    <tbody>${classes.map((name) => {
      const points = known.filter(({ agentClass }) => agentClass === name);
      return markup`<tr><td>${name} ${CLASS_NAMES[CLASSES.indexOf(name)] ?? ''}</td><td class="n">${formatCount(points[0]!.predictions)}</td>${taus.map((tau) => markup`<td class="n">${((points.find((point) => point.tau === tau)?.covered ?? 0) * 100).toFixed(1)}</td>`)}</tr>`;
    })}</tbody></table></div>`;
}
