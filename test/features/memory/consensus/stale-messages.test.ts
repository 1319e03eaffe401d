/** Orders of messages that are too rare for the seeded schedules to reach reliably. */
import { expect, it } from 'vitest';
import { Paxos } from '../../../../src/features/memory/core/consensus/paxos.ts';
import {
  Pbft,
  viewChangeText,
  voteText,
} from '../../../../src/features/memory/core/consensus/pbft.ts';
import { seededRandom } from '../../../../src/core/kernel/index.ts';
import { signature } from './adversary.ts';

function environment(size, quorum) {
  const sent = [];
  const send = (_to, message) => void sent.push(message);
  return { sent, size, self: 0, quorum, random: () => seededRandom('1'), save() {}, send };
}

it('a Paxos proposer does not count a promise for its earlier ballot', () => {
  const { sent, ...rest } = environment(3, 2);
  const replica = new Paxos(rest, null);
  replica.propose('mine', true, 0);
  const first = sent.at(-1).ballot;
  replica.tick(replica.deadline);
  const second = sent.at(-1).ballot;
  replica.receive(1, { type: 'promise', ballot: first, accepted: null });
  replica.receive(1, {
    type: 'promise',
    ballot: second,
    accepted: { ballot: first + 1, value: 'theirs' },
  });
  expect(sent.at(-1)).toEqual({ type: 'accept', ballot: second, value: 'theirs' });
});

it.for([
  [1, 0],
  [2, 3],
])(
  'a PBFT replica enters view 2 only on view-change messages for that view: given those of view %i, it sends %i prepares',
  ([view, prepares]) => {
    const { sent, ...rest } = environment(4, 3);
    const verify = (member, text, given) => given === signature(member, text);
    const replica = new Pbft(
      { ...rest, firstPrimary: 0, verify, sign: (text) => signature(0, text) },
      null,
    );
    replica.propose('a', true, 0);
    const viewChanges = [1, 2, 3].map((member) => ({
      member,
      view,
      prepared: null,
      signature: signature(member, viewChangeText(view, null)),
    }));
    const signed = signature(2, voteText('pre-prepare', 2, 'a'));
    replica.receive(
      2,
      { type: 'pre-prepare', view: 2, value: 'a', signature: signed, viewChanges },
      0,
    );
    expect(sent.filter((each) => each.type === 'prepare' && each.view === 2)).toHaveLength(
      prepares,
    );
  },
);
