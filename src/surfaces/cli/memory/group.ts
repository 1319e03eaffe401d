/**
 * `skein memory group`: configures memory stores as members of a consensus group, which votes on
 * the memories of the scope `universal`. A member is given by its card (a replica's public
 * identity), or by the host name of a store in this state directory.
 */
import {
  type ConsensusGroup,
  groupProblem,
  memoryTargets,
  openMemory,
  readCard,
  storedGroup,
} from '../../../features/memory/index.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import type { ExitCode } from '../../shared/surface.ts';
import { symbol } from '../../shared/terminal.ts';
import { done } from './outcomes.ts';
import type { PrintResult } from './output.ts';
import { memoryOpenOptions, refuseIfOpen, type Target, withMemory } from './targets.ts';

const PROTOCOLS: readonly ConsensusGroup['protocol'][] = ['raft', 'paxos', 'pbft'];
const HOST_NAME = /^\w[\w.-]{0,31}$/;
const EXAMPLE = 'skein memory group paxos --member CARD --member CARD --member CARD';

/**
 * Every listed store of this state directory joins the group. A store that is listed by host name
 * is created if necessary.
 */
export async function group(
  home: string,
  [word]: readonly string[],
  flags: Parsed,
  print: PrintResult,
): Promise<Outcome<ExitCode>> {
  const protocol = PROTOCOLS.find((each) => each === word);
  if (protocol === undefined) {
    return usage(
      `skein memory group requires a protocol: raft, paxos or pbft${word === undefined ? '' : `, not "${word}"`}`,
      EXAMPLE,
    );
  }
  const given = flags.all('member');
  if (given.length === 0) {
    return usage(
      'skein memory group requires a --member for each member, including this one',
      EXAMPLE,
    );
  }
  const invalid = given.find((each) => readCard(each) === null && !HOST_NAME.test(each));
  if (invalid !== undefined) {
    return usage(
      `"${invalid.slice(0, 40)}" is neither a card nor a host name`,
      'run skein memory card on that member',
    );
  }
  const repeated = given.find((each, i) => given.indexOf(each) !== i);
  if (repeated !== undefined) {
    return usage(`the member "${repeated.slice(0, 60)}" is listed twice`, EXAMPLE);
  }
  const requestedQuorum = flags.number('quorum');
  const problem = groupProblem(protocol, given.length, requestedQuorum ?? undefined);
  if (problem !== null) return usage(problem, 'skein help memory');

  const existing = memoryTargets(home);
  const members: string[] = [];
  const local: Target[] = [];
  // Collect every member's card in `members`, and the members that are stored in this state
  // directory in `local`. For a host name, the card is read from its store. For a card, the local
  // store is the one whose folder is named after the card's host, if any.
  for (const each of given) {
    const card = readCard(each);
    const target =
      card === null
        ? (existing.find(({ options }) => options.host === each) ?? {
            options: { home, host: each },
            stored: null,
          })
        : existing.find(
            ({ stored }) => stored?.store.endsWith(`/${card.host.split('/')[1]}/store.db`) === true,
          );
    if (target !== undefined) await refuseIfOpen(target, 'group');
    if (target !== undefined) local.push(target);
    members.push(card === null ? await withMemory(target!, async (opened) => opened.card) : each);
  }
  if (local.length === 0) {
    return usage(
      `none of the members is a memory in ${home}`,
      'add the card that skein memory card prints here',
    );
  }
  const consensus = {
    protocol,
    members,
    ...(requestedQuorum === null ? {} : { quorum: requestedQuorum }),
  };
  // Opening a store with the option `consensus` saves the group in it. `brief` tells other
  // processes that the store will soon be closed.
  for (const target of local) {
    await (await openMemory({ ...memoryOpenOptions(target), consensus, brief: true })).close();
  }
  const { quorum } = storedGroup(local[0]!.options)!;
  return done(
    print({ schema: 'skein.memory-group.v1', protocol, quorum, members }, (style) => [
      `${symbol(style, 'success')} joined a ${protocol} group: ${quorum} of its ${members.length} members must agree`,
      style.paint(
        'dim',
        'keep each member running with skein memory vote, then use skein memory learn --consensus',
      ),
    ]),
  );
}
