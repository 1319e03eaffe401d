/**
 * `skein mesh act` and `skein mesh gather`, which address the members of a running fleet.
 *
 * `act` has the members prepare an action and commit it at a common target time T. With
 * `--strategy` it runs as a cascade, which has one such action per phase. `gather` asks the members
 * and collects answers until it has a quorum.
 *
 * The exit code is 0 on success, 3 if a halt, a policy, a budget or the state of the mesh prevented
 * it, and otherwise 1.
 */
import { randomUUID } from 'node:crypto';
import { plural } from '../../../core/kernel/plural.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import type { ActResult, FleetConnection } from '../../../features/fleet/index.ts';
import { gatherThrough } from '../../../features/fleet/mesh/gather/gather-client.ts';
import type { GatherOutcome, GatherResult } from '../../../platform/gather-types.ts';
import { formatDuration, SkeinError } from '../../../core/kernel/index.ts';
import type { Problem } from '../../../platform/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean, type Style } from '../../shared/terminal.ts';
import { jsonArgument, typeNamed, withFleet } from '../fleet/running-fleet.ts';
import { actOptions, gatherOptions } from './member-flags.ts';
import type { CascadeResult } from '../../../features/fleet/engine/definition/mesh-types.ts';
import { awayLines } from './members.ts';
import { announcePeople } from './people-notice.ts';

const SHOWN_MAX = 10;
/**
 * Matches the reason that a single member reports when a halt, a policy or a budget has stopped it.
 * The capitalized words are halt levels.
 */
export const MEMBER_VETO: RegExp =
  /^\S+ is (?:REDUCING|FROZEN|HALTED|KILLED)$|^a policy |^the budget of /;
/**
 * Matches the reason given when the mesh refuses the whole action, because of its degraded mode or
 * its circuit breaker.
 */
const MESH_REFUSAL = /^the mesh(?: is in mode|'s breaker)/;

interface Call<Options> {
  readonly connection: FleetConnection;
  readonly type: string;
  readonly data: unknown;
  readonly options: Options & { readonly signal: AbortSignal };
  readonly json: boolean;
}

export function act(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withCall(
    'act',
    actOptions(flags, surface.now()),
    flags,
    surface,
    async ({ connection, type, data, options, json }) => {
      const { idempotencyKey = randomUUID(), signal, quorum = 1 } = options;
      const method = options.strategy === undefined ? 'actByType' : 'cascadeByType';
      const mesh = createMeshClient(connection);
      const result = await mesh[method](type, data, { ...options, idempotencyKey }).catch(
        (error: unknown) => {
          // After Ctrl-C or a closed connection, the outcome is unknown. Null marks that case.
          const isOutcomeUnknown =
            signal.aborted || (error instanceof SkeinError && error.code === 'closed');
          if (isOutcomeUnknown) return null;
          if (error instanceof SkeinError && error.code === 'no-members') {
            throw new ProblemError(noMember(error.message));
          }
          throw error;
        },
      );
      if (result === null) {
        const what = `${signal.aborted ? 'interrupted' : 'the fleet stopped answering'}: the action may have been committed`;
        const next =
          flags.text('key') === null
            ? flags.commandLine('--key', idempotencyKey)
            : flags.commandLine();
        return {
          kind: 'refused',
          what,
          details: ['repeat it with the same key to get its result'],
          next,
        };
      }
      // The result of a cascade.
      if ('phases' in result) {
        if (result.phases.length === 0) {
          return noMember(`no available member acts on ${type}`, result.away);
        }
        emit(
          surface,
          json,
          { schema: 'skein.mesh-cascade.v1', fleet: connection.fleet.name, ...result },
          (style) => [...cascadeLines(result, style), ...absenceLines(result, style)],
        );
        return result.completed
          ? 0
          : result.overBudget !== undefined ||
              result.phases.some((phase) => wasVetoed(phase.result))
            ? 3
            : 1;
      }
      const { invited, committed, quarantined } = result.counts;
      if (invited + quarantined + result.unreachable.length === 0) {
        return noMember(`no member acts on ${type}`, result.away);
      }
      const ok = result.decision === 'commit' && committed / invited >= quorum;
      const document = { schema: 'skein.mesh-act.v1', fleet: connection.fleet.name, ok, ...result };
      emit(surface, json, document, (style) => [
        ...actLines(result, style),
        ...absenceLines(result, style),
      ]);
      return ok ? 0 : wasVetoed(result) ? 3 : 1;
    },
  );
}

export function gather(flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withCall(
    'gather',
    gatherOptions(flags),
    flags,
    surface,
    async ({ connection, type, data, options, json }) => {
      // With redirected JSON, standard error has one JSON document on each line.
      const method = gatherThrough(
        connection,
        json && !surface.stderr.isTTY ? undefined : announcePeople(surface),
      );
      try {
        const running = method(type, data, options);
        // Avoids an unhandled rejection; the loop below throws the same error.
        running.catch(() => {});
        for await (const outcome of running) {
          const line =
            json && !surface.stderr.isTTY
              ? JSON.stringify({ schema: 'skein.mesh-reply.v1', ...outcome })
              : null;
          (json ? surface.stderr : surface.stdout).write(`${line ?? replyLine(outcome)}\n`);
        }
        const result = await running;
        const document = {
          schema: 'skein.mesh-gather.v1',
          fleet: connection.fleet.name,
          type,
          ...result,
        };
        emit(surface, json, document, (style) => [
          ...gatherLines(result, style),
          ...absenceLines(result, style),
        ]);
        return result.reached
          ? 0
          : result.failures.some(({ error }) => MEMBER_VETO.test(error))
            ? 3
            : 1;
      } catch (error) {
        if (options.signal.aborted) {
          return {
            kind: 'refused',
            what: 'interrupted: the open calls were aborted',
            details: [],
            next: '',
          };
        }
        if (error instanceof SkeinError && error.code === 'no-members') {
          return noMember(error.message);
        }
        throw error;
      } finally {
        await method.idle();
      }
    },
  );
}

/**
 * The common part of both commands. Reads the contract and data arguments, connects to the fleet,
 * resolves a short contract name to its full type, and calls `run` with an abort signal that Ctrl-C
 * triggers.
 */
async function withCall<Options>(
  command: 'act' | 'gather',
  options: Options,
  flags: Parsed,
  surface: Surface,
  run: (call: Call<Options>) => Promise<ExitCode | Problem>,
): Promise<ExitCode> {
  const toError = (problem: Problem): Error => new ProblemError(problem);
  const [, contractName, text = '{}', extra] = flags.words;
  if (contractName === undefined || extra !== undefined) {
    throw toError(
      usage(`skein mesh ${command} takes a contract and one JSON value`, 'skein help mesh').problem,
    );
  }
  const data = await jsonArgument(text);
  if (!data.ok) throw toError(data.problem);
  return withFleet('mesh', flags, surface, async (connection, json) => {
    // A name with a dot is a full contract type. A short name is looked up among the contracts that
    // the members act on (`actions`) or answer (`offers`).
    const members = contractName.includes('.')
      ? null
      : await createMeshClient(connection).members();
    const known = members?.flatMap((member) =>
      command === 'act' ? member.actions : member.offers,
    ) ?? [contractName];
    const role = `${command === 'act' ? 'an action' : 'an offer'} of a member of ${connection.fleet.name}`;
    const type = typeNamed(contractName, [...new Set(known)], role);
    if (!type.ok) {
      // Every member that has the contract may be away.
      const { away } = await createMeshClient(connection).status();
      return { ...type.problem, details: [...type.problem.details, ...awayLines(away)] };
    }
    const interrupted = new AbortController();
    const stopListening = surface.onSignal(() => interrupted.abort());
    const { signal } = interrupted;
    const approval = flags.on('yes') ? { approvedBy: surface.env['USER'] || 'operator' } : {};
    return run({
      connection,
      type: type.value,
      data: data.value,
      options: { ...options, ...approval, signal },
      json,
    }).finally(stopListening);
  });
}

function absenceLines({ away, kept }: Pick<ActResult, 'away' | 'kept'>, style: Style): string[] {
  const keptText =
    kept === true
      ? 'kept as the current value, which members get when they join'
      : 'not kept as the current value';
  return [
    ...awayLines(away).map((line) => style.paint('alarm', line)),
    ...(kept === undefined ? [] : [keptText]),
  ];
}

function noMember(what: string, away?: readonly string[]): Problem {
  return { kind: 'missing', what, details: awayLines(away), next: 'skein mesh members' };
}

function wasVetoed({ reason: why, members }: ActResult): boolean {
  return MESH_REFUSAL.test(why) || members.some(({ reason = '' }) => MEMBER_VETO.test(reason));
}

function cascadeLines({ phases, skipped, overBudget }: CascadeResult, style: Style): string[] {
  return [
    ...phases.flatMap(({ name, reached, result }) => [
      `${name}${reached ? '' : ': quorum missed'}`,
      ...actLines(result, style).map((line) => `  ${line}`),
    ]),
    ...(skipped.length === 0
      ? []
      : [
          style.paint(
            'alarm',
            `${plural(skipped.length, 'member')} skipped${overBudget ? `: ${overBudget}` : ''}`,
          ),
        ]),
  ];
}

/**
 * Renders the totals, and the members that did not commit on time. `insideWindow` counts the
 * members that committed within `windowMs` of T. `uncertain` counts those among them whose clocks
 * are too imprecise to prove that.
 */
function actLines(
  { decision, reason, at, windowMs, counts, members, unreachable }: ActResult,
  style: Style,
): string[] {
  const { invited, committed, insideWindow, uncertain } = counts;
  const head =
    decision === 'commit' ? `commit at ${new Date(at!).toISOString()}` : `abort (${clean(reason)})`;
  const others = (['aborted', 'missed', 'failed', 'unknown', 'quarantined'] as const).filter(
    (name) => counts[name] > 0,
  );
  const totals = [
    `${committed} of ${plural(invited, 'member')} committed`,
    ...(committed === 0
      ? []
      : [
          `${insideWindow} within ${windowMs} ms${uncertain === 0 ? '' : ` (${uncertain} unproven)`}`,
        ]),
    ...others.map((name) => `${counts[name]} ${name}`),
  ];
  const exceptions = members.filter(
    ({ outcome, lateMs = 0 }) => outcome !== 'committed' || Math.abs(lateMs) > windowMs,
  );
  // List aborted members last, because the member that caused the abort is more informative.
  const shown = exceptions
    .toSorted((a, b) => Number(a.outcome === 'aborted') - Number(b.outcome === 'aborted'))
    .slice(0, SHOWN_MAX);
  return [
    style.paint(decision === 'commit' ? 'strong' : 'alarm', `${head}: ${totals.join(', ')}`),
    ...shown.map(({ name, outcome, lateMs, reason: why }) =>
      clean(
        `  ${name} ${outcome}${lateMs === undefined ? '' : ` ${lateMs.toFixed(1)} ms after T`}${why ? `: ${why}` : ''}`,
      ),
    ),
    ...(exceptions.length > shown.length
      ? [`  and ${exceptions.length - shown.length} more; --json lists all`]
      : []),
    ...(unreachable.length === 0
      ? []
      : [style.paint('alarm', clean(`unreachable nodes: ${unreachable.join(', ')}`))]),
  ];
}

function replyLine(outcome: GatherOutcome): string {
  const replyText = outcome.ok ? JSON.stringify(outcome.value) : `failed: ${outcome.error}`;
  return clean(`${outcome.member}  ${formatDuration(outcome.latencyMs)}  ${replyText}`);
}

function gatherLines(result: GatherResult, style: Style): string[] {
  const {
    reached,
    reason,
    invited,
    needed,
    answers,
    agreed,
    failures,
    unanswered,
    hedges,
    durationMs,
  } = result;
  const head = reached
    ? `quorum of ${needed} reached`
    : `quorum of ${needed} not reached (${reason})`;
  const totals = [
    `${answers.length} of ${plural(invited, 'member')} answered`,
    ...(reached && agreed.length < answers.length ? [`${agreed.length} agreed`] : []),
    ...(failures.length === 0 ? [] : [`${failures.length} failed`]),
    ...(unanswered.length === 0 ? [] : [`${unanswered.length} aborted`]),
    ...(hedges === 0 ? [] : [plural(hedges, 'extra call')]),
  ];
  return [
    style.paint(
      reached ? 'strong' : 'alarm',
      `${head} after ${formatDuration(durationMs)}: ${totals.join(', ')}`,
    ),
  ];
}
