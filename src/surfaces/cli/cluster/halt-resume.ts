/** `skein resume halt/N`, `thaw` and `operators` in a cluster. */
import { isLocalScope, localHalts } from '../../../features/fleet/cluster/control/halt-mirror.ts';
import { changeOperators, freezesOf, operatorsOf, resumeHalt, rowOf } from '../../../platform/halt/orders.ts';
import type { HaltRow, Outcome, ResumeReport } from '../../../platform/index.ts';
import { ANY_KEY } from '../../../core/protocol/halt-order.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { haltWords, wholeOf } from '../../shared/summary.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { refusalToLoosen } from '../confirmation.ts';
import { operatorsCommand } from '../halt/commands/operators.ts';
import { keyOf, rowText, scopeOf, waitsFor } from '../halt/halting.ts';
import { type ControlPlane, nodeHome, signerOf, withControlPlane, withMirror } from './halt-database.ts';

export async function resume(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  const [id] = flags.words;
  if (id?.startsWith('halt/') !== true) return null;
  return withControlPlane(flags, surface, async (plane) => {
    // The cluster and the state directory each number their own halts.
    const here = await withMirror(plane, nodeHome(flags, surface), (mirror) => localHalts(mirror.register.read()));
    const local = flags.text('store') === null ? here?.find((row) => row.id === id) : undefined;
    const rows = (await activeHalts(plane)).filter((row) => row.id === id);
    if (local !== undefined && rows.length === 0) return null;
    if (local !== undefined) {
      const details = [`this state directory: ${haltWords(local)}`, `the cluster: ${haltWords(rows[0]!)}`];
      return {
        kind: 'usage',
        what: `two halts are called ${id}`,
        details,
        next: 'add --local for the first, or --store URL for the second',
      };
    }
    const lifted = await lift(plane, [id], rows, flags.text('reason') ?? '', flags, surface);
    if (!lifted.ok) return lifted.problem;
    emit(surface, plane.json, { schema: 'skein.resume-halt.v1', ...lifted.value[0]! }, (style) =>
      liftedText(lifted.value[0]!, style),
    );
    return 0;
  });
}

export async function thaw(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  const scope = scopeOf(flags.words[0]);
  if (!scope.ok || isLocalScope(scope.value)) return null;
  return withControlPlane(flags, surface, async (plane) => {
    await withMirror(plane, nodeHome(flags, surface), (mirror) => mirror.publish());
    const frozen = freezesOf(await activeHalts(plane), scope.value);
    if (!frozen.ok) return frozen.problem;
    const ids = frozen.value.map(({ id }) => id);
    const lifted = await lift(plane, ids, frozen.value, 'thaw', flags, surface);
    if (!lifted.ok) return lifted.problem;
    emit(surface, plane.json, { schema: 'skein.thaw.v1', thawed: lifted.value }, (style) =>
      lifted.value.flatMap((one) => liftedText(one, style)),
    );
    return 0;
  });
}

export async function operators(flags: Parsed, surface: Surface): Promise<ExitCode | null> {
  if (!['list', 'set'].includes(flags.words[0] ?? 'list')) return null;
  const run = ({ halts }: ControlPlane): Promise<ExitCode> =>
    operatorsCommand(flags, surface, {
      async operators(key) {
        const report = operatorsOf(await halts.read(), signerOf(key, flags, surface), null);
        const id = halts.firstAuthority.signers.at(-1)!.publicKey;
        return { ok: true, value: { ...report, operators: report.operators.filter(({ publicKey }) => publicKey !== id) } };
      },
      async setOperators(authority, key) {
        const operator = signerOf(key, flags, surface);
        return halts.change((record) => {
          const changed = changeOperators(record, operator, authority, ANY_KEY);
          // A key that may only halt confirms nothing.
          const hasNoSay =
            changed.ok && changed.value.waiting === null && record.read().authority !== record.read().orders.at(-1)!.authority;
          return hasNoSay
            ? usage('changing the operators requires the key of an operator', flags.commandLine('--key', 'FILE'))
            : changed;
        });
      },
    });
  return withControlPlane(flags, surface, run, { mayCreate: flags.words[0] === 'set' });
}

async function activeHalts({ halts }: ControlPlane): Promise<HaltRow[]> {
  const log = await halts.read();
  return log.inForce(null).map((one) => rowOf(one, log));
}

async function lift(
  plane: ControlPlane,
  ids: readonly string[],
  rows: readonly HaltRow[],
  reason: string,
  flags: Parsed,
  surface: Surface,
): Promise<Outcome<readonly ResumeReport[]>> {
  const loosens = [...rows.map(haltWords), 'Once it is lifted, work resumes on every node.'];
  const problem = rows.length === 0 ? null : await refusalToLoosen(flags, surface, loosens);
  if (problem !== null) return { ok: false, problem };
  const operator = signerOf(keyOf(flags, surface), flags, surface);
  const reports: ResumeReport[] = [];
  for (const id of ids) {
    const resumed = await plane.halts.change((record) => resumeHalt(record, operator, id, reason));
    if (!resumed.ok) return resumed;
    reports.push(resumed.value);
  }
  await withMirror(plane, nodeHome(flags, surface), () => {});
  return { ok: true, value: reports };
}

function liftedText(report: ResumeReport, style: Style): string[] {
  const { id, scope, over, still } = report;
  return [
    over ? clean(`${id} is lifted: ${wholeOf(scope)} may continue on every node`) : waitsFor(report),
    ...(still.length === 0 ? [] : ['also in force:', ...still.map((row) => `  ${rowText(row, style)}`)]),
  ];
}
