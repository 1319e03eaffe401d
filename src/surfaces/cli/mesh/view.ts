/**
 * Renders the live view of `skein top` from snapshots of the mesh (`MeshTop`). `meshFrame` is the part that is redrawn, and
 * `meshNews` lists the events since the previous snapshot, which stay on screen. Healthy parts are dim. Does no I/O.
 *
 * In a snapshot:
 * - `underWay` lists the operations that have not finished, and `last` is the latest that has.
 * - `inHand` lists the agents' work in progress, longest first.
 * - `asked` lists the jobs that wait for a person.
 * - `synthetic` means that the agents run none of the user's code.
 *
 * `symbol` names its glyphs after the task states of a run, such as `landed`. Here they are only shapes.
 */
import { plural } from '../../../core/kernel/plural.ts';
import { escalatedText, type MeshTop } from '../../../compat/mesh/index.ts';
import { type Cell, clean, clip, type Style, symbol, table, type Tone } from '../../shared/terminal.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';

const CELLS_MAX = 300;
const ROWS_MAX = 6;
/** A sector's health is in thousandths. It is drawn as healthy from 950, as down below 500, and as degraded in between. */
const HEALTHY_PERMILLE = 950;
const DOWN_PERMILLE = 500;
/** With fewer agents than this, the median lateness is not shown. */
const MEDIAN_AGENTS_MIN = 10;

export function meshFrame(top: MeshTop, now: number, style: Style): string[] {
  const { status, figures, inHand, last, startedAt } = top;
  const { agents, active, degraded, offline, quarantined, mode, frozen, underWay, conflictsHour } = status;
  const up = active + degraded;
  const title = `${formatCount(agents)} ${top.synthetic === true ? 'synthetic ' : ''}agents`;
  const rest = [
    up === agents ? 'all active' : `${formatCount(up)} active`,
    mode === 'FULL' ? '' : mode,
    frozen.length === 0 ? '' : `frozen: ${frozen.slice(0, 3).join(', ')}${frozen.length > 3 ? ', ...' : ''}`,
    `up ${formatDuration(now - startedAt)}`,
  ].filter((each) => each !== '');
  const head = clip(style, `${title}  ${rest.join('  ')}`, style.width);
  const lines = [style.paint('strong', head.slice(0, title.length)) + head.slice(title.length), ...sectorMap(top.sectors, style)];
  const notes: (readonly [Tone, string])[] = [];
  if (offline > 0) {
    notes.push([
      'alarm',
      `${symbol(style, 'open')} ${plural(offline, 'agent')} offline: restarting automatically (or run skein heal)`,
    ]);
  }
  if (quarantined > 0) {
    notes.push(['conflict', `${symbol(style, 'conflict')} ${plural(quarantined, 'agent')} quarantined: run skein heal`]);
  }
  if (status.openClusters > 0) {
    notes.push(['alarm', `${symbol(style, 'open')} ${plural(status.openClusters, 'cluster')} with an open circuit breaker`]);
  }
  if (conflictsHour > 0) {
    notes.push(['conflict', `${symbol(style, 'conflict')} ${plural(conflictsHour, 'conflict')} in the last hour`]);
  }
  for (const [i, text] of escalatedText(status, now).entries()) {
    notes.push(i === 0 ? ['alarm', `${symbol(style, 'conflict')} escalated: ${clean(text)}`] : ['plain', `  ${text}`]);
  }
  for (const { job, asked, text } of top.asked.slice(0, ROWS_MAX)) {
    notes.push([
      'strong',
      `${symbol(style, 'waiting')} job ${job} is waiting for ${asked.map(clean).join(' or ')}: ${clean(text)}`,
    ]);
  }
  for (const restriction of status.restrictions) notes.push(['plain', `${symbol(style, 'blocked')} ${restriction}`]);
  lines.push(...notes.map(([tone, text]) => style.paint(tone, clip(style, `  ${text}`, style.width))));
  for (const { operation, target, ready } of underWay.slice(0, ROWS_MAX)) {
    const when = target > now ? `T in ${formatDuration(target - now)}` : 'collecting results';
    lines.push(
      clip(
        style,
        `  ${symbol(style, 'working')} ${operation.replace(/-[0-9a-f]{12}$/, '')}  ${formatCount(ready)} ready  ${when}`,
        style.width,
      ),
    );
  }
  const rows = inHand.slice(0, ROWS_MAX).map(({ agent, text, waitingOn, sinceMs }): Cell[] => [
    { text: symbol(style, 'working'), tone: 'dim' },
    { text: `agent ${agent}` },
    { text: clean(text), tone: 'dim' },
    // `waitingOn` is shown only if the agent's own code set it. Skein's default descriptions, which start with "its", are left
    // out.
    { text: waitingOn.startsWith('its ') ? '' : `waiting for ${clean(waitingOn)}` },
    { text: formatDuration(sinceMs), tone: 'dim' },
  ]);
  // Columns 2 and 3 are narrowed if the table is too wide.
  lines.push(...table(style, rows, [2, 3]));
  if (last !== null && underWay.length === 0) {
    lines.push(
      style.paint('dim', clip(style, `  last: ${formatLastOperation(last)}, ${formatDuration(now - last.at)} ago`, style.width)),
    );
  }
  const { rootLagP99Ms, hosts, memoryBytes } = figures;
  const lagMs = Math.max(rootLagP99Ms, ...hosts.map(({ lagP99Ms }) => lagP99Ms));
  const machine = `  ${plural(hosts.length, 'host')}, event loop lag ${formatDuration(lagMs)} (p99), ${Math.round(memoryBytes / 1e6)} MB`;
  lines.push(style.paint('dim', clip(style, machine, style.width)));
  return lines;
}

/** Incidents and operations that ended since the previous snapshot. They are printed once, above the redrawn part. */
export function meshNews(before: MeshTop | null, after: MeshTop, style: Style): string[] {
  if (before === null) return [];
  const news: string[] = [];
  // Incidents are listed newest first. `done` describes the mesh's response.
  for (const { at, where, agents, done, failure } of after.incidents.toReversed()) {
    if (at <= (before.incidents[0]?.at ?? before.at)) continue;
    const text = `${symbol(style, 'refused')} ${where}: ${clean(done)} (${failure === 'TRANSIENT_NETWORK' ? 'silent, ' : ''}${plural(agents, 'agent')})`;
    news.push(style.paint('alarm', clip(style, text, style.width)));
  }
  const { last } = after;
  if (last !== null && last.at !== before.last?.at) {
    const isOnTime = last.inWindow >= 0.95 * last.told;
    news.push(
      style.paint(
        isOnTime ? 'dim' : 'plain',
        clip(style, `${symbol(style, isOnTime ? 'landed' : 'open')} ${formatLastOperation(last)}`, style.width),
      ),
    );
  }
  return news;
}

/**
 * Summarizes the last operation. `told` counts the agents that it addressed, and `inWindow` those that acted within `windowMs` of
 * the target time. If `timed` is false, the operation had no target time, and `inWindow` counts the agents that completed it.
 */
function formatLastOperation({ verb, text, told, inWindow, windowMs, lateMs, timed }: NonNullable<MeshTop['last']>): string {
  const label = text === '' ? verb : `${verb} "${clean(text).slice(0, 60)}"`;
  const median = lateMs === null || told < MEDIAN_AGENTS_MIN ? '' : `, median ${lateMs.toFixed(1)} ms after T`;
  return `${label}: ${formatCount(inWindow)} of ${formatCount(told)} ${timed === false ? 'completed' : `within ${windowMs} ms${median}`}`;
}

/** Draws one cell per sector, or per group of sectors if there are too many, in rows of up to fifty. */
function sectorMap(sectors: MeshTop['sectors'], style: Style): string[] {
  const sectorsPerCell = Math.ceil(sectors.length / CELLS_MAX);
  const cells = Array.from({ length: Math.ceil(sectors.length / sectorsPerCell) }, (_, i) =>
    sectors.slice(i * sectorsPerCell, (i + 1) * sectorsPerCell),
  );
  const perRow = Math.min(50, style.width - 13);
  const lines: string[] = [];
  for (let from = 0; from < cells.length; from += perRow) {
    // Adjacent cells of the same tone are painted together.
    const segments: { readonly tone: Tone; text: string }[] = [];
    for (const group of cells.slice(from, from + perRow)) {
      const lowestPermille = Math.min(...group.map(({ permille }) => permille));
      const appearance: readonly [Tone, Parameters<typeof symbol>[1]] = group.every(({ isFrozen }) => isFrozen)
        ? ['strong', 'blocked']
        : lowestPermille >= HEALTHY_PERMILLE
          ? ['dim', 'waiting']
          : ['alarm', lowestPermille < DOWN_PERMILLE ? 'refused' : 'open'];
      const tone = appearance[0];
      const text = symbol(style, appearance[1]);
      if (segments.at(-1)?.tone === tone) segments.at(-1)!.text += text;
      else segments.push({ tone, text });
    }
    lines.push(
      `  ${from === 0 ? 'sectors  ' : '         '}${segments.map(({ tone, text }) => style.paint(tone, text)).join('')}`,
    );
  }
  return lines;
}

const english = new Intl.NumberFormat('en');
const formatCount = (value: number): string => english.format(Math.round(value));
