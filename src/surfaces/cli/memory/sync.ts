/**
 * `skein memory sync`: exchanges operations with another replica. The peer is either a shell
 * command that runs `skein memory serve`, or a directory. For a directory, this process plays both
 * sides. In `syncOverStream`, the side that `asks` drives the sync, and the side that `serves`
 * answers.
 */
import { spawn } from 'node:child_process';
import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Duplex, duplexPair } from 'node:stream';
import { plural } from '../../../core/kernel/plural.ts';
import {
  type MemoryOptions,
  personAgent,
  sharing,
  type Sharing,
  type StreamSync,
  type SyncHooks,
  syncOverStream,
} from '../../../features/memory/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { bytes, type Cell, clean, symbol, table } from '../../shared/terminal.ts';
import { resolveWithCommand } from './conflicts.ts';
import { withNamedScope, readTrust } from './serve.ts';
import { findSyncPeer } from './sync-peer.ts';
import { syncProgressDisplay } from './sync-progress.ts';

export async function sync(
  options: MemoryOptions,
  words: readonly string[],
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const [peerArgument] = words;
  if (peerArgument === undefined) {
    const next =
      "skein memory sync ../other-clone, or 'ssh host skein memory serve --home /path/.skein'";
    throw new ProblemError({
      kind: 'usage',
      what: 'skein memory sync requires a directory or a command',
      next,
    });
  }
  const directory = resolve(surface.cwd, peerArgument);
  const isDirectory = existsSync(directory) && statSync(directory).isDirectory();
  if (!isDirectory && !peerArgument.includes(' ')) {
    throw new ProblemError({
      kind: 'usage',
      what: `${peerArgument} is neither a directory nor a command`,
      next: 'skein memory sync ../other-clone',
    });
  }
  const localPeer = isDirectory ? await findSyncPeer(directory, options) : null;
  if (localPeer?.ok === false) throw new ProblemError(localPeer.problem);
  const created = localPeer?.value.isNew === true ? localPeer.value.options.home : null;
  const scope = flags.text('scope');
  // A `Sharing` is a function that returns the scopes to offer to a given peer. If its result has
  // `only` set, the sync is limited to those scopes.
  const shared = sharing(options);
  // `--scope` is either a full scope name, which contains a `/`, or a short one. This matches a
  // full name against a short one, which is `universal`, `agent`, or the NAME of a federation's
  // scope `collective/NAME~SUFFIX`.
  const matchesScope = (name: string): boolean =>
    name.split(/[/|]/)[0] === scope || name.includes(`/${scope}~`);
  const requestedSharing: Sharing =
    scope === null || scope.includes('/')
      ? withNamedScope(shared, scope)
      : (peer) => {
          const all = shared(peer);
          // Request `universal` even if this replica has no memory in that scope yet.
          const universal = scope === 'universal' && !all.only ? [scope] : [];
          return {
            ...all,
            scopes: [...new Set([...universal, ...all.scopes.filter(matchesScope)])],
            only: true,
          };
        };
  const conflictCommand = flags.text('on-conflict');
  let peerStderr = '';
  let resolvedCount = 0;
  // After the transfer, pass each conflict to the `--on-conflict` command. If it resolved any,
  // return true, so that the resolutions are synced too.
  const onSynced: NonNullable<SyncHooks['onSynced']> = async (opened) => {
    const before = resolvedCount;
    if (conflictCommand !== null) {
      for (const each of await opened.conflicts()) {
        if (await resolveWithCommand(opened, each, conflictCommand)) resolvedCount += 1;
      }
    }
    return resolvedCount > before;
  };
  const progress = syncProgressDisplay(surface);
  // A replica that this command creates belongs to the same person.
  const pair = flags.on('pair') || created !== null;
  const hooks = { onSynced, onProgress: progress.show, pair, ...readTrust(flags) };
  let result: StreamSync;
  try {
    if (localPeer !== null) {
      const other = localPeer.value.options;
      const offered = withNamedScope(sharing(other), scope);
      const [near, far] = duplexPair();
      const asStreams = (stream: Duplex) => ({ readable: stream, writable: stream });
      const serving = syncOverStream(asStreams(far), other, offered, 'serves', { pair });
      const asking = syncOverStream(asStreams(near), options, requestedSharing, 'asks', hooks);
      // The side that fails first reports the cause, and both must have closed before the command
      // ends.
      // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
      [result] = await Promise.all([asking, serving]).finally(() =>
        Promise.allSettled([asking, serving]),
      );
    } else {
      const child = spawn('/bin/sh', ['-c', peerArgument], { stdio: ['pipe', 'pipe', 'pipe'] });
      child.stderr.on(
        'data',
        (chunk: Buffer) => (peerStderr = (peerStderr + chunk.toString()).slice(-2000)),
      );
      const stream = { readable: child.stdout, writable: child.stdin };
      result = await syncOverStream(stream, options, requestedSharing, 'asks', hooks).catch(
        (error: unknown) => {
          child.kill();
          throw error;
        },
      );
    }
  } catch (error) {
    progress.end();
    const details = peerStderr.trim() === '' ? [] : peerStderr.trim().split('\n').slice(-3);
    const what = `sync with ${peerArgument} failed: ${(error as Error).message}`;
    throw new ProblemError({
      kind: 'missing',
      what,
      next: 'check the peer, then run the sync again; it resumes where it stopped',
      details,
    });
  }
  progress.end();
  const { results, peer, agent, key, authenticated, paired, sentBytes, receivedBytes } = result;
  const couldPair = !paired && agent === personAgent();
  const pairing = `if both are yours, pair them once: pass --pair to this command${localPeer === null ? ' and to skein memory serve' : ''}`;
  const isInVain = results.length === 0 && (scope === null || scope === 'agent');
  if (couldPair && (flags.on('pair') || isInVain)) {
    const what = 'private memories were not synced, because the replicas are not paired';
    throw new ProblemError({ kind: 'refused', what, next: pairing });
  }
  if (scope?.startsWith('agent/') === true && !results.some((each) => each.scope === scope)) {
    throw new ProblemError({
      kind: 'refused',
      what: `${scope} was not synced, because the peer does not share it with this replica`,
      next: `pass --scope ${scope} to skein memory serve too`,
    });
  }
  if (results.length === 0 && scope !== null) {
    throw new ProblemError({
      kind: 'usage',
      what: `neither replica shares a scope ${scope} with the other`,
      next: 'skein memory scopes',
    });
  }
  emit(
    surface,
    json,
    {
      schema: 'skein.memory-synced.v1',
      where: peerArgument,
      peer,
      key,
      authenticated,
      paired,
      sentBytes,
      receivedBytes,
      scopes: results,
      ...(created === null ? {} : { created }),
    },
    (style) => [
      ...(created === null ? [] : [`created a memory in ${clean(created)}`]),
      ...table(
        style,
        results.map((each): Cell[] => [
          {
            text: symbol(style, each.detail === '' ? 'success' : 'refused'),
            tone: each.detail === '' ? 'plain' : 'alarm',
          },
          { text: each.scope },
          {
            text:
              each.received + each.sent === 0
                ? 'up to date'
                : `${each.received} in, ${each.sent} out`,
            tone: 'dim',
          },
          {
            text: each.conflicts === 0 ? '' : plural(each.conflicts, 'conflict'),
            tone: 'conflict',
          },
          { text: clean(each.detail), tone: 'alarm' },
        ]),
        // The columns to narrow if the table is too wide, and then its indent.
        [4, 1],
        0,
      ),
      style.paint('dim', `${bytes(sentBytes)} sent, ${bytes(receivedBytes)} received`),
      ...(results.length > 0
        ? []
        : [
            `the replicas have no scope in common; to send a copy: skein memory share ID --with ${clean(agent)}`,
          ]),
      ...(couldPair && scope === null ? [`private memories stay on each side; ${pairing}`] : []),
      ...(results.some((each) => each.conflicts > 0)
        ? ['to list the conflicts: skein memory conflicts']
        : []),
    ],
  );
  // A scope's `detail` is its error message, and is empty on success.
  return results.every(({ detail }) => detail === '') ? 0 : 1;
}
