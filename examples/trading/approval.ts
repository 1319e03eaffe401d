/** The word of PolicyGuard on one order: which decision, under which policy, for exactly this. Whoever sends orders to a venue checks it. */
import { createHash, createPublicKey, generateKeyPairSync, type KeyObject, sign, verify } from 'node:crypto';
import type { trading } from 'skein';

type Approved = Pick<trading.Route, 'order_id' | 'symbol' | 'side' | 'size'>;

export interface GuardKey {
  readonly secret: KeyObject;
  readonly id: string;
}

export function guardKey(): GuardKey {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519');
  return {
    secret: privateKey,
    id: createHash('sha256')
      .update(publicKey.export({ type: 'spki', format: 'der' }))
      .digest('hex')
      .slice(0, 32),
  };
}

const statement = ({ order_id: id, symbol, side, size }: Approved, decision: string, policy: string): Buffer =>
  Buffer.from(JSON.stringify(['order', id, symbol, side, size, decision, policy]));

export function approve(order: Approved, decision: string, policy: string, key: GuardKey): trading.Approval {
  const signature = sign(null, statement(order, decision, policy), key.secret).toString('base64');
  return { decision_id: decision, policy_hash: policy, key_id: key.id, signature };
}

export function isApproved(
  order: Approved,
  { decision_id: decision, policy_hash: policy, key_id: id, signature }: trading.Approval,
  key: GuardKey,
): boolean {
  return (
    id === key.id &&
    verify(null, statement(order, decision, policy), createPublicKey(key.secret), Buffer.from(signature, 'base64'))
  );
}
