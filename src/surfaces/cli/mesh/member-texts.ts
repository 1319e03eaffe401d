/**
 * `skein broadcast`, `skein ask` and `skein delegate` for the members of a running fleet. The exit
 * code is 0 on success, 3 if a halt, a policy or a budget prevented it, 4 if no member matches, and
 * otherwise 1.
 */
import { randomUUID } from 'node:crypto';
import { plural } from '../../../core/kernel/plural.ts';
import { formatDuration, SkeinError } from '../../../core/kernel/index.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import { gatherThrough } from '../../../features/fleet/mesh/gather/gather-client.ts';
import type {
  MemberFailure,
  MeshAskOptions,
  MeshBroadcastOptions,
  MeshDelegateOptions,
  MeshTextMethods,
} from '../../../features/fleet/mesh/verb-types.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Pair, TargetTime } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { withFleet } from '../fleet/running-fleet.ts';
import { MEMBER_VETO } from './member-calls.ts';
import { parseTarget } from './member-flags.ts';
import { announceAssignee, announcePeople } from './people-notice.ts';

type Verb = keyof MeshTextMethods;
type Options = MeshAskOptions & MeshBroadcastOptions & MeshDelegateOptions;

const SHOWN_MAX = 10;

export interface TextReport {
  readonly result: object;
  readonly exit: ExitCode;
  /** The summary first. The lines hold members' text, so they have to be cleaned for a terminal. */
  readonly lines: readonly string[];
}

export function sendText(verb: Verb, flags: Parsed, surface: Surface): Promise<ExitCode> {
  const text = flags.words.join(' ');
  if (text === '') {
    throw new ProblemError({
      kind: 'usage',
      what: `skein ${verb} needs a text`,
      next: `skein help ${verb}`,
    });
  }
  const options = textOptions(verb, flags, surface);
  return withFleet(verb, flags, surface, async (connection, json) => {
    const interrupted = new AbortController();
    const stopListening = surface.onSignal(() => interrupted.abort());
    const gather = gatherThrough(connection, announcePeople(surface));
    const stopAsking =
      verb === 'delegate' ? announceAssignee(surface, connection, options.idempotencyKey!) : null;
    try {
      const mesh = createMeshClient(connection, gather);
      const { result, exit, lines } = await runVerb(mesh, verb, text, {
        ...options,
        signal: interrupted.signal,
      });
      const document = {
        schema: `skein.mesh-${verb}.v1`,
        fleet: connection.fleet.name,
        ok: exit === 0,
      };
      emit(surface, json, { ...document, ...result }, (style) =>
        lines.map((line, i) =>
          i === 0 ? style.paint(exit === 0 ? 'strong' : 'alarm', clean(line)) : clean(line),
        ),
      );
      return exit;
    } catch (error) {
      const isCutOff =
        interrupted.signal.aborted || (error instanceof SkeinError && error.code === 'closed');
      if (!isCutOff) throw error;
      const cause = interrupted.signal.aborted ? 'interrupted' : 'the fleet stopped answering';
      if (verb !== 'delegate') {
        return {
          kind: 'refused',
          what: `${cause}: some members may have the text`,
          details: [],
          next: '',
        };
      }
      if (error === interrupted.signal.reason) {
        return {
          kind: 'refused',
          what: 'interrupted: the task was cancelled, and may be partly done',
          details: [],
          next: '',
        };
      }
      const next =
        flags.text('key') === null
          ? flags.commandLine('--key', options.idempotencyKey!)
          : flags.commandLine();
      const details = ['repeat it with the same key to get its result'];
      return { kind: 'refused', what: `${cause}: the task may still be running`, details, next };
    } finally {
      stopListening();
      stopAsking?.();
      await gather.idle();
    }
  });
}

export async function runVerb(
  mesh: MeshTextMethods,
  verb: Verb,
  text: string,
  options: Options,
): Promise<TextReport> {
  if (verb === 'delegate') {
    const result = await mesh.delegate(text, options);
    const { outcome, member, value, error = '', failures, durationMs } = result;
    const after = durationMs === null ? '' : ` after ${formatDuration(durationMs)}`;
    const body = outcome === 'done' ? valueLines(value) : [error];
    const exit = exitCode(outcome === 'done', [{ error }]);
    const stages = (result.stages ?? []).map(
      (stage, i) => `  stage ${i + 1}, ${stage.capability}: ${stage.member}, ${stage.outcome}`,
    );
    return {
      result,
      exit,
      lines: [
        `delegated to ${member}: ${outcome}${after}`,
        ...stages,
        ...failureLines(failures),
        ...body,
      ],
    };
  }
  if (verb === 'ask') {
    const result = await mesh.ask(text, options);
    const { reached, invited, answered, groups, failures, unanswered, durationMs } = result;
    const answers = groups.flatMap(({ value, members }) => {
      const [first, ...rest] = valueLines(value);
      const who = members.length === 1 ? members[0]! : plural(members.length, 'member');
      return [`  ${who}: ${first}`, ...rest.map((line) => `    ${line}`)];
    });
    const head = `${answered} of ${plural(invited, 'member')} answered in ${formatDuration(durationMs)}`;
    const lines = [
      head,
      ...answers,
      ...failureLines(failures),
      ...nameLines('no answer', unanswered),
      ...nameLines('away', result.away ?? []),
    ];
    return { result, exit: exitCode(reached, failures), lines };
  }
  const result = await mesh.broadcast(text, options);
  const {
    reached,
    invited,
    received,
    inInbox,
    acknowledged,
    failures,
    unanswered,
    unsupported,
    unavailable,
  } = result;
  const lines = [
    `${received} of ${plural(invited, 'member')} received it, ${acknowledged} acknowledged`,
    ...nameLines('delivered to the inbox', inInbox),
    ...failureLines(failures),
    ...nameLines('no reply', unanswered),
    ...nameLines('unavailable', unavailable),
    ...nameLines('away', result.away ?? []),
    ...nameLines(
      options.at === undefined
        ? 'not taking broadcasts'
        : 'not taking broadcasts with a target time',
      unsupported,
    ),
  ];
  return { result, exit: exitCode(reached, failures), lines };
}

function textOptions(verb: Verb, flags: Parsed, surface: Surface): Options {
  const labels = flags.values<Pair>('label');
  const minutes = flags.number('minutes');
  const options = {
    members: parseTarget(flags.text('to') ?? 'all'),
    labels: labels.length === 0 ? null : Object.fromEntries(labels),
    capability: flags.text('capability'),
    stages: flags.value('stages'),
    timeoutMs: minutes === null ? flags.number('timeout') : Math.ceil(minutes * 60_000),
    priority: flags.number('priority'),
    approvedBy: flags.on('yes') ? surface.env['USER'] || 'operator' : null,
    quorum: flags.value('quorum'),
    at: flags.value<TargetTime>('at')?.(surface.now()),
    sample: flags.number('sample'),
    hedge: flags.on('hedge') || null,
    idempotencyKey: verb === 'delegate' ? (flags.text('key') ?? randomUUID()) : null,
  };
  return Object.fromEntries(
    Object.entries(options).filter(([, value]) => value !== null && value !== undefined),
  );
}

function exitCode(ok: boolean, failures: readonly Pick<MemberFailure, 'error'>[]): ExitCode {
  return ok ? 0 : failures.some(({ error }) => MEMBER_VETO.test(error)) ? 3 : 1;
}

function valueLines(value: unknown): string[] {
  return typeof value === 'string' ? value.split(/\r?\n/) : [JSON.stringify(value)];
}

function failureLines(failures: readonly MemberFailure[]): string[] {
  const lines = failures
    .slice(0, SHOWN_MAX)
    .map(({ member, error }) => `  ${member} failed: ${error}`);
  return failures.length > SHOWN_MAX
    ? [...lines, `  and ${failures.length - SHOWN_MAX} more; --json lists all`]
    : lines;
}

function nameLines(what: string, names: readonly string[]): string[] {
  const more =
    names.length > SHOWN_MAX ? ` and ${names.length - SHOWN_MAX} more; --json lists all` : '';
  return names.length === 0
    ? []
    : [`  ${what} (${names.length}): ${names.slice(0, SHOWN_MAX).join(', ')}${more}`];
}
