import { describe, expect, it } from 'vitest';
import { A, hostName, seedOf, T0 } from '../../../../test/core/protocol/realm.ts';
import { hex, utf8 } from '../../kernel/index.ts';
import { openCrypto } from '../../../runtime/embedded/index.ts';
import { type KeyFact, KeyHistory } from './key-history.ts';
import { KEY_LIFE_MAX, KEY_ROTATION } from './key-ring.ts';
import { SeedSigner } from './keys.ts';
import { admitMember, succeedKey } from './membership.ts';

const { crypto } = await openCrypto();
const member = hostName(A);
const [operator, first, second] = [1, 2, 3].map((fill) => new SeedSigner(seedOf(fill), crypto)) as [
  SeedSigner,
  SeedSigner,
  SeedSigner,
];
const change = T0 + KEY_ROTATION;
const admission = admitMember({ member, from: T0, until: T0 + KEY_LIFE_MAX, key: first }, operator);
const succession = succeedKey(
  { member, from: change, until: change + KEY_LIFE_MAX, key: second },
  first,
);

/** What the ledger of a host says that joined when the first key was long over. */
function replayOnLateJoiner(withTimes: boolean): readonly (string | null)[] {
  const history = new KeyHistory(crypto);
  const joined = change + KEY_LIFE_MAX - 1;
  const since = (at: number): { at?: number } => (withTimes ? { at } : {});
  const facts: readonly KeyFact[] = [
    { authority: 'operator', publicKey: hex(operator.publicKey), ...since(0) },
    { record: hex(admission), ...since(T0) },
    { record: hex(succession), ...since(change) },
  ];
  return facts.map((fact) => history.next(utf8(JSON.stringify(fact)), joined));
}

describe('key history from a ledger', () => {
  it('validates keys at their recorded times, also on a host that joined later', () => {
    expect(replayOnLateJoiner(true)).toEqual([null, null, null]);
    // Without their times they cannot be judged, and are not believed.
    expect(replayOnLateJoiner(false).slice(1)).not.toContain(null);
  });

  it('never dates a key later than the ledger entry that records it', () => {
    const history = new KeyHistory(crypto);
    const body = { authority: 'operator', publicKey: hex(operator.publicKey), at: T0 + 1000 };
    expect(history.next(utf8(JSON.stringify(body)), T0)).toBe(null);
    expect(history.next(utf8(JSON.stringify({ record: hex(admission) })), T0)).toBe(null);
  });
});
