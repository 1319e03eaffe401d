/**
 * Renders the HTML report of a fleet's mesh: its KPIs, when members committed, a map of its
 * clusters, and its incidents.
 */
import { formatDuration } from '../../core/kernel/duration.ts';
import { type Markup, markup, short } from './markup.ts';
import { pageDocument } from './page-document.ts';

interface Cluster {
  readonly name: string;
  readonly members: number;
  readonly active: number;
  readonly medianImpedanceMs: number;
}

interface Bin {
  readonly lateMs: number;
  readonly commits: number;
}

export interface FleetMeshReport {
  readonly fleet: string;
  readonly at: number;
  readonly mode: string;
  readonly members: number;
  readonly active: number;
  readonly kpis: readonly {
    readonly name: string;
    readonly label?: string;
    readonly value: string;
    readonly target: string;
    readonly met: boolean | null;
  }[];
  /**
   * Earliest first. Each bin is `stepMs` wide, and those at `-limitMs` and `limitMs` have all
   * earlier and later commits.
   */
  readonly arrivals: {
    readonly bins: readonly Bin[];
    readonly stepMs: number;
    readonly limitMs: number;
  };
  readonly sectors: readonly {
    readonly name: string;
    readonly clusterSummaries?: readonly Cluster[];
  }[];
  readonly conflicts: readonly string[];
  readonly incidents: readonly string[];
}

const OWN_STYLE =
  'figure svg{width:100%;max-width:760px;height:auto;overflow:visible}.lines p{margin:4px 0;overflow-wrap:anywhere}';
const NEAR_MS = 50;
const CELLS_PER_ROW = 50;

const formatCount = (value: number): string => value.toLocaleString('en-US');

export function fleetMeshPage(report: FleetMeshReport): string {
  const { fleet, mode, members, active, kpis, sectors } = report;
  const headline = `${formatCount(active)} of ${formatCount(members)} members of ${fleet} are active`;
  const slowestMs = sectors
    .flatMap(({ clusterSummaries = [] }) => clusterSummaries)
    .reduce((most, each) => Math.max(most, each.medianImpedanceMs), 1);
  const rows = kpis.map(
    ({ name, label = name, value, target, met }) =>
      markup`<tr><td>${label}</td><td class="n ${met === false ? 'open' : ''}">${value}</td><td class="dim">${target}${met === false && ', missed'}</td></tr>`,
  );

  const body = markup`<header class="top">
      <div class="brand">skein</div>
      <nav aria-label="Sections"><a href="#kpis">KPIs</a><a href="#arrival">Arrival</a><a href="#map">Map</a><a href="#incidents">Incidents</a></nav>
      <div class="tools"><button type="button" class="needs-js" data-do="theme"><kbd>t</kbd>Theme</button></div>
    </header>
    <main>
      <span class="pill ${mode === 'FULL' ? 'ready' : 'open'}"><i></i>${mode}</span>
      <h1>${headline}.</h1>
      <p class="whose">The 24 hours until ${new Date(report.at).toISOString().slice(0, 16).replace('T', ' ')} UTC.</p>
      <section id="kpis"><h2>KPIs</h2>
        <div class="scroll"><table><thead><tr><th>Metric</th><th class="n">Measured</th><th>Target</th></tr></thead><tbody>${rows}</tbody></table></div>
      </section>
      <section id="arrival"><h2>Arrival <small>when members committed, against the target time T</small></h2>${arrivalChart(report.arrivals)}</section>
      <section id="map"><h2>Map <small>one cell per cluster; darker is slower, up to ${formatDuration(slowestMs)}, and an outline means inactive members</small></h2>
        ${sectors.map(({ name, clusterSummaries = [] }) => sectorMap(name, clusterSummaries, slowestMs))}
      </section>
      <section class="lines"><h2>Open conflicts</h2>${lines(report.conflicts)}</section>
      <section id="incidents" class="lines"><h2>Incidents <small>newest first</small></h2>${lines(report.incidents)}</section>
    </main>`;
  return pageDocument(headline, body, OWN_STYLE);
}

function lines(texts: readonly string[]): Markup {
  return texts.length === 0
    ? markup`<p class="none">None.</p>`
    : markup`${texts.map((text) => markup`<p>${short(text, 500)}</p>`)}`;
}

function arrivalChart({ bins, stepMs, limitMs }: FleetMeshReport['arrivals']): Markup {
  if (bins.length === 0) return markup`<p class="none">No action has been committed.</p>`;

  const from = Math.min(-NEAR_MS, bins[0]!.lateMs) - stepMs;
  const until = Math.max(NEAR_MS, bins.at(-1)!.lateMs + stepMs) + stepMs;
  const most = Math.max(...bins.map(({ commits }) => commits));
  const x = (ms: number): number => Math.round((620 * (ms - from)) / (until - from));
  const isNear = ({ lateMs }: Bin): boolean => lateMs >= -NEAR_MS && lateMs < NEAR_MS;
  const count = (some: readonly Bin[]): string =>
    formatCount(some.reduce((sum, { commits }) => sum + commits, 0));
  const summary = `${count(bins.filter(isNear))} of ${count(bins)} commits were within ${NEAR_MS} ms of T`;

  const bars = bins.map((bin) => {
    const height = Math.max(2, Math.round((180 * bin.commits) / most));
    return markup`<rect x="${x(bin.lateMs)}" y="${200 - height}" width="${x(bin.lateMs + stepMs) - x(bin.lateMs) - 1}" height="${height}" fill="var(${isNear(bin) ? '--ready' : '--transit'})"><title>${formatCount(bin.commits)} from ${bin.lateMs} ms</title></rect>`;
  });
  const ticks = Array.from(
    { length: (2 * limitMs) / NEAR_MS + 1 },
    (_, i) => i * NEAR_MS - limitMs,
  ).filter((ms) => ms >= from && ms <= until);
  return markup`<figure><svg viewBox="0 0 620 225" role="img" aria-label="${summary}">
    <rect x="${x(-NEAR_MS)}" y="10" width="${x(NEAR_MS) - x(-NEAR_MS)}" height="190" fill="var(--ready)" opacity=".1" />
    ${bars}<line x1="${x(0)}" x2="${x(0)}" y1="4" y2="200" stroke="var(--ink)" />
    ${ticks.map((ms) => markup`<text x="${x(ms)}" y="218" text-anchor="middle">${ms === 0 ? 'T' : `${ms > 0 ? '+' : ''}${ms} ms`}</text>`)}
  </svg></figure><p>${summary}, which is shaded. A commit beyond ${limitMs} ms is drawn there.</p>`;
}

function sectorMap(name: string, clusters: readonly Cluster[], slowestMs: number): Markup {
  const cells = clusters.map(({ name: cluster, members, active, medianImpedanceMs }, i) => {
    const shade = (0.2 + (0.8 * medianImpedanceMs) / slowestMs).toFixed(2);
    return markup`<rect x="${12 * (i % CELLS_PER_ROW)}" y="${12 * Math.floor(i / CELLS_PER_ROW)}" width="10" height="10" fill="var(--ready)" fill-opacity="${shade}" stroke="${active < members ? 'var(--open)' : 'none'}" stroke-width="2"><title>${cluster}: ${active} of ${members} active, median impedance ${formatDuration(medianImpedanceMs)}</title></rect>`;
  });
  const height = 12 * Math.ceil(clusters.length / CELLS_PER_ROW);
  return markup`<h3>${short(name, 80)}</h3><figure><svg viewBox="0 0 ${12 * CELLS_PER_ROW} ${height}" role="img" aria-label="${clusters.length} clusters">${cells}</svg></figure>`;
}
