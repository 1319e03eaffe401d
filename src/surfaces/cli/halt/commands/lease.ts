/**
 * `skein lease`: applies another machine's halts to this one. That machine runs `serve`, and this
 * one runs `follow`. Work here then needs a lease that the other machine keeps renewing, so it
 * stops within two seconds of a halt or a lost connection. `end` stops following.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { NatsLeases } from '../../../../platform/index.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { operatorKeyPath } from '../halting.ts';
import { confirmRelaxation } from '../../confirmation.ts';
import { iso } from '../../../shared/iso-time.ts';
import { openState } from '../../../shared/home.ts';
import { type ExitCode, type Reply, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';

const FOLLOW_EXAMPLE =
  "skein lease follow 'ssh HOST skein lease serve --home /path/of/repository/.skein'";

export async function leaseCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const [action = 'nothing', source] = flags.words;
  // `serve` prints no JSON, because its stdout carries the lease protocol to the follower.
  const json = action !== 'serve' && wantsJson(surface, flags.on('json'));
  const usageError = (why: string): Error =>
    new ProblemError({ kind: 'usage', what: why, next: FOLLOW_EXAMPLE });
  if (!['follow', 'serve', 'end'].includes(action)) {
    throw usageError(`skein lease takes follow, serve or end, not ${action}`);
  }
  const nats = flags.text('nats');
  if (nats !== null && (action === 'end' || source !== undefined)) {
    throw usageError('--nats applies only to serve, and to follow without a source');
  }
  let home = flags.text('home');
  if (home === null) {
    const state = unwrap(await openState(flags, surface, { create: action === 'follow' }));
    home = state.home;
  } else if (!existsSync((home = resolve(surface.cwd, home))) && action === 'serve') {
    // A mistyped directory would never receive a halt, so the follower would seem protected and not
    // be.
    throw usageError(`${home} does not exist`);
  }
  const { endFollowing, followHalts, isFollowing, serveLeases } =
    await import('../../../../platform/index.ts');
  if (action === 'serve' && nats !== null) {
    const leases = await connectNatsLeases(home, nats, action, surface);
    const stopped = Promise.withResolvers<void>();
    const stopListening = surface.onSignal(() => stopped.resolve());
    surface.stderr.write(`serving the halts of ${clean(home)} over NATS\n`);
    await stopped.promise.finally(stopListening);
    await leases.close();
    return 0;
  }
  if (action === 'serve') {
    try {
      await serveLeases(home, { readable: process.stdin, writable: process.stdout });
      return 0;
    } catch (error) {
      throw new ProblemError({ kind: 'refused', what: (error as Error).message, next: '' });
    }
  }
  if (action === 'end') {
    if (!isFollowing(home)) throw usageError('this machine does not follow another one');
    const consequences = [
      'this machine will ignore the halts of the other machine and run without its lease',
    ];
    const refused = await confirmRelaxation(flags, surface, consequences);
    if (refused !== null) throw new ProblemError(refused);
    // Ending needs as many operators' confirmations as lifting a halt. `over` is false until enough
    // have confirmed.
    const { refusal, over } = endFollowing(home, operatorKeyPath(flags, surface));
    if (refusal !== null) {
      const problem = {
        kind: 'refused',
        what: refusal.detail,
        details: [],
        next: 'skein operators',
      } as const;
      throw new ProblemError(problem);
    }
    return {
      document: { schema: 'skein.lease-end.v1', over },
      text: () => [
        over
          ? 'stopped following: only local halts apply now'
          : 'confirmation recorded: the other operators must run the same command with their keys',
      ],
    };
  }
  const clockBoundMs = flags.number('clock-bound') ?? Infinity;
  const leases = nats === null ? null : await connectNatsLeases(home, nats, 'follow', surface);
  const leaseSource = leases ?? resolveLeaseSource(source, surface);
  const stop = new AbortController();
  const stopListeningForSignals = surface.onSignal(() => stop.abort());
  try {
    await followHalts({
      home,
      place: leaseSource,
      clockBoundMs,
      signal: stop.signal,
      onChange(why) {
        const at = iso(surface.now());
        const text =
          why === null
            ? 'lease active: work is allowed'
            : `no lease, work is stopped: ${clean(why)}`;
        surface.stdout.write(
          json
            ? `${JSON.stringify({ schema: 'skein.lease.v1', at, leased: why === null, why })}\n`
            : `${at}  ${text}\n`,
        );
      },
    });
  } finally {
    await leases?.close();
  }
  stopListeningForSignals();
  return 0;
}

/**
 * Interprets the argument of `follow`: a repository or state directory, or else a command that runs
 * `skein lease serve`.
 */
function resolveLeaseSource(
  source: string | undefined,
  { cwd }: Surface,
): { readonly home: string } | { readonly command: string } {
  if (source === undefined) {
    throw new ProblemError({
      kind: 'usage',
      what: '`lease follow` requires a directory or a command, or --nats',
      next: FOLLOW_EXAMPLE,
    });
  }
  const other = resolve(cwd, source);
  if (existsSync(other)) {
    return { home: existsSync(join(other, '.git')) ? join(other, '.skein') : other };
  }
  if (source.includes(' ')) return { command: source };
  throw new ProblemError({
    kind: 'usage',
    what: `${source} is neither a directory nor a command`,
    next: FOLLOW_EXAMPLE,
  });
}

async function connectNatsLeases(
  home: string,
  url: string,
  role: 'serve' | 'follow',
  { stderr }: Surface,
): Promise<NatsLeases> {
  const { openNatsLeases } = await import('../../../../platform/index.ts');
  return openNatsLeases(home, url, role, (detail) => stderr.write(`${clean(detail)}\n`)).catch(
    (error: Error) => {
      throw new ProblemError({ kind: 'refused', what: error.message, next: '' });
    },
  );
}
