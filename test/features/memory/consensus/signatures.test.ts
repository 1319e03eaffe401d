/** PBFT with Ed25519, as a member's actor runs it. */
import { expect, it } from 'vitest';
import { makeGroup } from '../../../../src/features/memory/core/consensus/group.ts';
import { Slots } from '../../../../src/features/memory/core/consensus/slots.ts';
import { base64, hex, utf8 } from '../../../../src/core/kernel/index.ts';
import { openCrypto } from '../../../../src/runtime/embedded/index.ts';

const [SLOT, OTHER_SLOT] = ['a'.repeat(64), 'b'.repeat(64)];
const VALUE = `0123456789abcdef.0 ${'c'.repeat(64)}`;

it.for([
  ['three members', [1, 2, 3], SLOT, VALUE],
  ['one member in the name of three', [3, 3, 3], SLOT, null],
  ['three members for another slot', [1, 2, 3], OTHER_SLOT, null],
])(
  'a PBFT replica accepts a decision only with a quorum of valid signatures: signed by %s',
  async ([, signers, signedSlot, expected]) => {
    const { crypto } = await openCrypto();
    const keys = [1, 2, 3, 4]
      .map((seed) => crypto.keyPair(new Uint8Array(32).fill(seed)))
      .toSorted((a, b) => (hex(a.publicKey) < hex(b.publicKey) ? -1 : 1));
    const members = keys.map(({ publicKey }, i) => ({
      host: `host:test/${i}`,
      key: hex(publicKey),
    }));
    const group = makeGroup('pbft', members, 3);
    const text = utf8(`skein memory pbft 1 ${String(signedSlot)} commit 0 ${VALUE}`);
    const votes = signers.map((signer, i) => ({
      member: i + 1,
      signature: base64(crypto.sign(keys[signer].secretKey, text)),
    }));
    const slots = new Slots(group, 0, crypto, keys[0]);
    const pbft = { type: 'decided', commits: { view: 0, value: VALUE, votes } };
    slots.receive(3, { group: group.id, slot: SLOT, pbft }, { now: 0, out: { put() {} } });
    expect(slots.decision(SLOT)).toBe(expected);
  },
);
