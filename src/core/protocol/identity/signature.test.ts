import { describe, expect, it } from 'vitest';
import { makeRealm, T0, flipBit } from '../../../../test/core/protocol/realm.ts';
import { utf8 } from '../../kernel/index.ts';
import { openCrypto } from '../../../runtime/embedded/index.ts';
import { signMessage, verifyMessage } from './signature.ts';

const { crypto } = await openCrypto();
const realm = makeRealm(crypto);
const [ADA, EVE] = ['agent:test/ada', 'agent:test/eve'] as const;
const ada = realm.member(ADA, 1);
const eve = realm.member(EVE, 2);
const reason = (refusal: { readonly reason: string } | null): string | null =>
  refusal?.reason ?? null;

describe('the signature of one message', () => {
  it('verifies only for its author and its bytes', () => {
    const bytes = utf8('buy 100');
    const signature = signMessage(bytes, ada);
    expect(verifyMessage(bytes, signature, ADA, realm.ring, T0)).toBe(null);
    expect(verifyMessage(bytes, signature, EVE, realm.ring, T0)?.detail).toContain(
      `${ADA} signed a message of ${EVE}`,
    );
    expect(reason(verifyMessage(bytes, signMessage(bytes, eve), ADA, realm.ring, T0))).toBe(
      'bad-signature',
    );
    expect(reason(verifyMessage(bytes, signature.subarray(1), ADA, realm.ring, T0))).toBe(
      'bad-signature',
    );
    for (let bit = 0; bit < 80 * 8; bit += 3) {
      expect(verifyMessage(bytes, flipBit(signature, bit), ADA, realm.ring, T0)).not.toBe(null);
    }
    for (let bit = 0; bit < bytes.length * 8; bit++) {
      expect(verifyMessage(flipBit(bytes, bit), signature, ADA, realm.ring, T0)).not.toBe(null);
    }
  });
});
