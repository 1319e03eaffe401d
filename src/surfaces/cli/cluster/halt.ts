/** `skein halt`, `reduce` and `freeze` in a cluster: one order in the database, and the answer of each node. */
import { awaitAnswers, type NodeAnswer } from '../../../features/fleet/cluster/control/acknowledgements.ts';
import { isLocalScope, localHalts } from '../../../features/fleet/cluster/control/halt-mirror.ts';
import type { Operator } from '../../../features/fleet/cluster/control/signer.ts';
import { formatDuration } from '../../../core/kernel/duration.ts';
import { SkeinError } from '../../../core/kernel/index.ts';
import { isHomeBusy } from '../../../platform/halt/halts.ts';
import { onBehalfOf, rowOf } from '../../../platform/halt/orders.ts';
import type { HaltAnswer, HaltReport, HaltRequest } from '../../../platform/halt/types.ts';
import type { Problem } from '../../../platform/index.ts';
import { haltId, HALTS_ONLY } from '../../../core/protocol/halt-order.ts';
import type { Parsed } from '../../shared/flags.ts';
import { homeOf, openState } from '../../shared/home.ts';
import { iso } from '../../shared/summary.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean, plural } from '../../shared/terminal.ts';
import { haltingKeyOf, isMismatch, type Level, reportText, rowText, scopeOf } from '../halt/halting.ts';
import { type ControlPlane, nodeHome, signerOf, withControlPlane, withMirror } from './halt-database.ts';

/** Exit 0: every node has acknowledged. 1: one is silent or could not stop something, or only this state directory is halted. */
export async function order(level: Level, flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  const scope = scopeOf(flags.words[0]);
  if (!scope.ok || isLocalScope(scope.value)) return null;
  const request = { scope: scope.value, level, reason: flags.text('reason') ?? '', key: haltingKeyOf(flags, surface) };
  let recorded: string | null = null;
  return withControlPlane(flags, surface, (plane) => orderIn(plane, request, flags, surface, (id) => (recorded = id)), {
    async otherwise({ message }) {
      if (recorded === null) return orderLocally(request, message, flags, surface);
      const what = `${recorded} is recorded, but the answers of the nodes could not be read: ${message}`;
      return { kind: 'refused', what, details: [], next: 'skein status' };
    },
  });
}

export function list(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  return withControlPlane(flags, surface, async (plane) => {
    const here = await withMirror(plane, nodeHome(flags, surface), async (mirror) => {
      await mirror.publish();
      return localHalts(mirror.register.read());
    });
    const log = await plane.halts.read();
    const rows = [...log.inForce(null).map((one) => rowOf(one, log)), ...(here ?? []).map((row) => ({ ...row, local: true }))];
    emit(surface, plane.json, { schema: 'skein.halts.v1', halts: rows.map((row) => ({ ...row, at: iso(row.at) })) }, (style) =>
      rows.length === 0
        ? ['nothing is halted']
        : rows.map((row) => `${rowText(row, style)}${'local' in row ? '  (this state directory only)' : ''}`),
    );
    return 0;
  });
}

async function orderIn(
  plane: ControlPlane,
  { key, ...asked }: HaltRequest,
  flags: Parsed,
  surface: Surface,
  onRecorded: (id: string) => void,
): Promise<ExitCode | Problem> {
  const began = performance.now();
  const operator = onBehalfOf(haltingSigner(key, flags, surface), surface.env['SKEIN_ON_BEHALF_OF']);
  const draft = { ...asked, kind: 'halt', names: null, share: 0, by: operator.name, at: Date.now() } as const;
  const [appended, { signers, resumeNeeds }] = await plane.halts.change(
    (record) => [record.append(draft, operator.sign), record.read().authority] as const,
  );
  if (!appended.ok) return { kind: 'refused', what: appended.refusal.detail, details: [], next: 'skein halt --list' };
  const id = haltId(appended.order.epoch);
  onRecorded(id);
  const durableMs = Math.round(performance.now() - began);
  const isMirrored = await withMirror(plane, nodeHome(flags, surface), () => true);
  const nodes = await awaitAnswers(plane.database, appended.order.epoch);
  const silent = nodes.filter(({ state }) => state === 'silent');
  const home = homeOf(flags, surface);
  const isMissed = isMirrored === null && home.ok && asked.scope === 'global' && isHomeBusy(home.value);
  const isUnknown = nodes.length > 0 && nodes.every(({ unknown }) => unknown !== null);
  const hasOneFleet = new Set(nodes.map(({ fleet }) => fleet)).size === 1;
  const report: HaltReport = {
    id,
    ...asked,
    by: operator.name,
    durableMs,
    acknowledgedMs: silent.length > 0 || nodes.length === 0 ? null : Math.round(performance.now() - began),
    answers: nodes.map((node) => answerOf(node, hasOneFleet)),
    fenced: 0,
    resumeNeeds,
    roles: [...new Set(signers.map(({ role }) => role))].filter((role) => role !== HALTS_ONLY),
    ...(isUnknown ? { unknown: [...new Set(nodes.flatMap(({ unknown }) => unknown ?? []))] } : {}),
    ...(isMissed ? { unreached: [home.value] } : {}),
  };
  const everybody = !isMissed && report.answers.every(({ acknowledged, left }) => acknowledged && left.length === 0);
  const listed = nodes.map(({ unknown: _unknown, ...node }) => node);
  emit(
    surface,
    plane.json,
    { schema: 'skein.halt.v1', ...report, everybody, cluster: { reached: true }, nodes: listed },
    (style) => reportText(report, style, plural(nodes.length, 'node')),
  );
  return everybody && !isMismatch(report) ? 0 : 1;
}

/** A key that does not open stops no halt. */
function haltingSigner(key: string | null, flags: Parsed, surface: Surface): Operator {
  try {
    return signerOf(key, flags, surface);
  } catch (error) {
    if (key === null || !(error instanceof SkeinError)) throw error;
    return signerOf(null, flags, surface);
  }
}

function answerOf({ fleet, node, state, stopped, left, leaseExpired, leaseMs }: NodeAnswer, hasOneFleet: boolean): HaltAnswer {
  const who = `node ${hasOneFleet ? node : `${fleet}/${node}`}`;
  if (state === 'acknowledged') return { who, acknowledged: true, stopped, left, detail: '' };
  const lease = leaseExpired
    ? 'its lease has expired, so it starts nothing'
    : `it starts nothing after its lease of ${formatDuration(leaseMs)}`;
  return { who, acknowledged: false, stopped, left, detail: `silent: ${lease}` };
}

async function orderLocally(request: HaltRequest, why: string, flags: Parsed, surface: Surface): Promise<ExitCode | Problem> {
  const nothing: Problem = {
    kind: 'missing',
    what: `nothing was halted: ${why}`,
    details: [],
    next: 'run skein halt in the home of each node',
  };
  const home = homeOf(flags, surface);
  if (!home.ok || (nodeHome(flags, surface) === null && !isHomeBusy(home.value))) return nothing;
  const here = await openState(flags, surface);
  const ordered = here.ok ? await here.value.halt(request) : here;
  if (!ordered.ok) return { ...nothing, details: [ordered.problem.what] };
  // A node that has lost its lease has closed its partitions, so no scope matches.
  const { unknown: _unknown, ...report } = ordered.value;
  const cluster = { reached: false, error: why };
  const passedOn =
    nodeHome(flags, surface) === null
      ? []
      : ['the node of this state directory passes it on to the cluster once it reaches the database'];
  emit(
    surface,
    wantsJson(surface, flags.on('json')),
    { schema: 'skein.halt.v1', ...report, everybody: false, cluster },
    (style) => [
      style.paint('alarm', clean(`this halt holds only in ${home.value}: ${why}`)),
      ...passedOn,
      ...reportText(report, style).slice(0, -1),
      `${style.paint('dim', 'next:')}  skein halt --list shows its id once the database is back`,
    ],
  );
  return 1;
}
