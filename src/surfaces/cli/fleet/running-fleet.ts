/**
 * Helpers for the commands that talk to a running fleet. They find the fleet, read the command's
 * arguments, and report the fleet's errors.
 */
import { buffer as readAll } from 'node:stream/consumers';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../../core/kernel/decode-text.ts';
import type { QueueingConnection } from '../../../features/fleet/backlog/client.ts';
import type { FleetConnection } from '../../../features/fleet/client/connection.ts';
import { aMessageId } from '../../../features/fleet/engine/client/send-options.ts';
import { aFleetName } from '../../../features/fleet/names.ts';
import { parseExactJson } from '../../../core/kernel/exact-json.ts';
import {
  checkArgument,
  copyJson,
  InvalidOptionError,
  isId,
  errorMessage,
  SkeinError,
} from '../../../core/kernel/index.ts';
import { shellWord } from '../../../core/kernel/shell-quote.ts';
import { connectToFleet, type RunningFleetLink } from '../../../operations/running-fleet.ts';
import type { Outcome, Problem } from '../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import { type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { readClusterAddress } from '../cluster/address.ts';

export { contractShortName, typeNamed } from '../../shared/contract-names.ts';

const RECONNECT_MS = 30_000;
const USAGE_CODES: ReadonlySet<string> = new Set([
  'invalid-option',
  'invalid-data',
  'payload-too-large',
]);

/**
 * Runs `action` on the fleet that the flags select. A `Problem` that `action` returns, or a
 * `SkeinError` that it throws, becomes the command's failure. With `--queue`, the fleet need not be
 * running, and `action` also gets a connection that can queue messages until the fleet starts.
 */
export async function withFleet(
  command: string,
  flags: Parsed,
  surface: Surface,
  action: (
    connection: FleetConnection,
    json: boolean,
    queueing: QueueingConnection | null,
  ) => Promise<ExitCode | Problem>,
  fleet: string | undefined = flags.text('fleet') ?? undefined,
): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const home = unwrap(resolveHome(flags, surface, { create: true }));
  const given = unwrap(readClusterAddress(flags, surface));
  // The command to suggest after a usage error. Until the fleet is found, the likely remedy is to
  // name it.
  let next = given === null ? `skein ${command} --fleet NAME` : `skein help ${command}`;
  let link: RunningFleetLink | null = null;
  try {
    let queueing: QueueingConnection | null = null;
    if (flags.on('queue')) {
      if (fleet === undefined) throw new InvalidOptionError('--queue needs the name of the fleet');
      checkArgument('--fleet', 'name', fleet, aFleetName);
      const { connectQueueing } = await import('../../../features/fleet/backlog/client.ts');
      queueing = await connectQueueing({ ...given, fleet, home }, RECONNECT_MS);
    }
    link = queueing ?? (await connectToFleet(home, given ?? {}, fleet));
    next = `skein help ${command}`;
    const done = await action(link.connection, json, queueing);
    return typeof done === 'number' ? done : fail(surface, json, done);
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error;
    const { code, message: what } = error;
    if (USAGE_CODES.has(code)) throw new ProblemError({ kind: 'usage', what, next });
    if (code === 'degraded') {
      throw new ProblemError({ kind: 'policy', what, next: 'skein mesh status' });
    }
    if (code === 'no-members') {
      throw new ProblemError({ kind: 'missing', what, next: 'skein mesh members' });
    }
    if (code === 'denied' && ['ask', 'delegate', 'mesh'].includes(command)) {
      throw new ProblemError({ kind: 'policy', what, next: 'skein status' });
    }
    if (code === 'over-budget') {
      throw new ProblemError({ kind: 'policy', what, next: 'skein status' });
    }
    const isUnavailable = code === 'not-running' || code === 'closed';
    const advice =
      code === 'outputs-expired'
        ? flags.commandLine('--from', 'earliest')
        : code === 'message-failed'
          ? 'skein dlq'
          : '';
    throw new ProblemError({
      kind: isUnavailable ? 'missing' : 'refused',
      what,
      next: isUnavailable ? 'skein up' : advice,
    });
  } finally {
    await link?.close();
  }
}

/** Parses a JSON argument, or standard input if the argument is `-`. */
export async function jsonArgument(word: string): Promise<Outcome<unknown>> {
  try {
    const text = word === '-' ? decodeText(await readAll(process.stdin), 'standard input') : word;
    return { ok: true, value: copyJson(parseExactJson(text), 'the value') };
  } catch (error) {
    if (error instanceof EncodingError) return usage(error.what, SAVE_AS_UTF8);
    return usage(
      `the data cannot be sent: ${errorMessage(error)}`,
      `pass JSON, quoted for the shell: '{"name":"Ada"}' or '"yes"'`,
    );
  }
}

export function messageId(word: string | undefined, command: string): Outcome<string> {
  if (word !== undefined && aMessageId(word, 'id') === null) return { ok: true, value: word };
  const what =
    word === undefined
      ? `skein ${command} needs a message id`
      : 'a message id has 1 to 200 characters';
  return usage(
    `${what}: the one that skein send printed, or that its sender chose`,
    `skein help ${command}`,
  );
}

export function messageNotOpenProblem(id: string, fleet: string): Problem {
  const what = `the fleet ${fleet} has no open message ${id}: it has ended, or the id is wrong`;
  return {
    kind: 'refused',
    what,
    details: [],
    next: isId(id) ? `skein explain ${id}` : `skein signal ${shellWord(id)} --status`,
  };
}
