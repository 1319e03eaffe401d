/**
 * `skein memory vote`, `agreement` and `learn --consensus`: the commands that connect to the other
 * members of a consensus group. Such a group is a set of replicas that vote on each memory of the
 * scope `universal`.
 *
 * `learn --consensus` proposes a memory, `agreement` waits for the outcome of a proposal, and
 * `vote` keeps this replica running as a voter. A `Target` is the memory store to use, not yet
 * opened.
 */
import { randomUUID } from 'node:crypto';
import {
  type Agreement,
  type MemoryAccess,
  openMemory,
  personAgent,
  storedGroup,
} from '../../../features/memory/index.ts';
import { learnRequest } from '../../../operations/memory/learn.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode, Surface } from '../../shared/surface.ts';
import { clean, symbol } from '../../shared/terminal.ts';
import { readStatement } from './learn.ts';
import { done, MEMORY_ID, invalidMemoryId } from './outcomes.ts';
import type { PrintResult } from './output.ts';
import { memoryOpenOptions, refuseIfOpen, type Target, withMemory } from './targets.ts';

interface Context {
  readonly words: readonly string[];
  readonly flags: Parsed;
  readonly surface: Surface;
  readonly say: PrintResult;
}

export async function runConsensusCommand(
  action: string,
  target: Target,
  context: Context,
): Promise<Outcome<ExitCode>> {
  const { words, flags, surface, say: print } = context;
  const group = storedGroup(target.options);
  if (group === null) {
    return usage(
      `the memory in ${target.options.home} has no consensus group`,
      'skein memory group paxos --member CARD ...',
    );
  }
  const nats = flags.text('nats') ?? surface.env['SKEIN_NATS'] ?? '';
  // Open the store so that it reaches the other members: those in this state directory
  // (`peers: 'machine'`), and those on NATS.
  const member: Target = {
    ...target,
    options: { ...target.options, peers: 'machine', ...(nats === '' ? {} : { nats }) },
  };
  if (action === 'vote') {
    if (group.protocol === 'raft' && nats === '') {
      return usage('raft needs a JetStream cluster', 'skein memory vote --nats URL,URL,URL');
    }
    return vote(member, group.protocol, context);
  }
  const timeoutMs = flags.number('timeout');
  const wait = timeoutMs === null ? {} : { timeoutMs };
  // For `agreement`, the id of the proposal. For `learn`, the id of the agreed memory to replace,
  // if any.
  const id = action === 'agreement' ? (words[0] ?? '') : flags.text('replaces');
  if (id !== null && !MEMORY_ID.test(id)) return invalidMemoryId(id);
  const report = async (opened: MemoryAccess, proposal: string): Promise<Outcome<ExitCode>> =>
    done(printAgreement(await opened.agreement(proposal, wait), print));
  if (action === 'agreement') return withMemory(member, (opened) => report(opened, id!));
  if ((flags.text('scope') ?? 'universal') !== 'universal') {
    return usage('--consensus applies only to the scope universal', 'leave out --scope');
  }
  const request = learnRequest(readStatement(words, flags));
  if (id !== null && request.subject === undefined) {
    return usage('--replaces requires --fact', "--fact 'refund limit = 200'");
  }
  const options = { idempotencyKey: randomUUID(), ...(id === null ? {} : { replaces: id }) };
  return withMemory(member, async (opened) =>
    report(opened, await opened.propose(request, options, personAgent(target.options.realm))),
  );
}

/** Keeps the memory open until a signal arrives, so that it takes part in the group's votes. */
async function vote(
  target: Target,
  protocol: string,
  { surface, say: print }: Context,
): Promise<Outcome<ExitCode>> {
  await refuseIfOpen(target, 'vote');
  const ended = Promise.withResolvers<Error | null>();
  const unlisten = surface.onSignal(() => ended.resolve(null));
  const stopTicking = surface.every(3_600_000, () => {}); // keeps the process alive
  try {
    const opened = await openMemory({ ...memoryOpenOptions(target), onFailed: ended.resolve });
    const { address } = opened.identity;
    print({ schema: 'skein.memory-voting.v1', protocol, address }, () => [
      `voting by ${protocol} as ${address}; Ctrl-C stops`,
    ]);
    const failure = await ended.promise;
    await opened.close();
    if (failure !== null) throw failure;
    return done(0);
  } finally {
    unlisten();
    stopTicking();
  }
}

/**
 * Prints a proposal's status. The exit code is 0 if it was agreed, 1 if it lost to the memory
 * `winner`, and 4 if it is undecided.
 */
function printAgreement(agreement: Agreement, print: PrintResult): ExitCode {
  const { id, status, winner, detail } = agreement;
  const next =
    status === 'lost' ? `add --replaces ${winner} to replace it` : `skein memory agreement ${id}`;
  print({ schema: 'skein.memory-agreement.v1', ...agreement }, (style) =>
    status === 'agreed'
      ? [`${symbol(style, 'success')} ${detail}`]
      : [
          `${style.paint('alarm', 'skein:')} ${clean(detail)}`,
          `${style.paint('dim', 'next:')}  ${next}`,
        ],
  );
  return status === 'agreed' ? 0 : status === 'lost' ? 1 : 4;
}
