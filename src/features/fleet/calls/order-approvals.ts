/**
 * Signs and verifies the `approval` of an order (`trading.RouteIntent`). The signature is made when a handler starts, because only
 * then has the order passed every rule, trim and person. An order that waits or is denied therefore never has one.
 */
import { createHash, createPrivateKey, createPublicKey, type KeyObject, sign, verify } from 'node:crypto';
import { trading } from '../../../core/contracts/index.ts';
import { canonicalJson, checkArgument, equalJson, InvalidOptionError, is, sha256Hex } from '../../../core/kernel/index.ts';
import { readApproval } from '../../../core/ports/gate.ts';
import { asFinal } from '../engine/failures.ts';
import type { AgentContext } from '../engine/index.ts';
import { fleetServices } from './handler-services.ts';

/** The `approval` with which an agent emits an order. The policy gate replaces it with a signed one if it lets the order pass. */
export const PENDING_APPROVAL: trading.Approval = Object.freeze({
  decision_id: 'pending',
  policy_hash: '0'.repeat(64),
  key_id: '0'.repeat(32),
  signature: `${'A'.repeat(86)}==`,
});

/** The DER encoding of an Ed25519 private key, up to its seed (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

/**
 * The public key with which the fleet's policy gate signs orders, as a step. Outside a handler, use `app.approvalKey()`.
 *
 * @throws InvalidOptionError outside a fleet.
 */
export function approvalKey(ctx: Pick<AgentContext, 'runtime' | 'step'>): Promise<string> {
  checkArgument(
    'approvalKey',
    'ctx',
    ctx,
    is.rule(
      "a handler's context",
      (value) => is.object(value, '') === null && typeof (value as { step?: unknown }).step === 'function',
    ),
  );
  return ctx.step('approval key', async () => publicApprovalKey(await readSeed(ctx)));
}

/** As 64 hexadecimal digits. */
export function publicApprovalKey(seed: Uint8Array): string {
  return Buffer.from(createPublicKey(privateKey(seed)).export({ format: 'jwk' }).x!, 'base64url').toString('hex');
}

/**
 * Whether the policy gate with this key has approved exactly this order.
 *
 * @param key - From `approvalKey`.
 * @example
 * if (!verifyApproval(order, await approvalKey(ctx))) throw new NonRetryableError('the order has no valid approval');
 */
export function verifyApproval(order: trading.Route, key: string): boolean {
  checkArgument('verifyApproval', 'key', key, is.matching(/^[0-9a-f]{64}$/, 'the awaited result of approvalKey()'));
  if (!trading.RouteIntent.check(order)) return false;

  const { signature, ...claims } = order.approval;
  const x = Buffer.from(key, 'hex').toString('base64url');
  const publicKey = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
  return verify(null, signedBytes(order, claims), publicKey, Buffer.from(signature, 'base64'));
}

/** Returns a task that signs the message's pending approval. Any other approval stays as its sender made it. */
export function prepareApproval(ctx: AgentContext): (() => Promise<unknown>) | undefined {
  const { type, data, approvals } = ctx.message;
  if (type !== trading.RouteIntent.type || !trading.RouteIntent.check(data)) return undefined;
  const decision = readApproval(approvals.at(-1) ?? '');
  if (decision === null || !equalJson(data.approval, PENDING_APPROVAL)) return undefined;

  const approve = async (): Promise<trading.Approval> => {
    const secret = await readSeed(ctx);
    const claims = {
      decision_id: decision.id,
      // With a policy of its own, a fleet joins two hashes.
      policy_hash: /^[0-9a-f]{64}$/.test(decision.policy) ? decision.policy : sha256Hex(decision.policy),
      key_id: createHash('sha256').update(publicApprovalKey(secret), 'hex').digest('hex').slice(0, 32),
    };
    return { ...claims, signature: sign(null, signedBytes(data, claims), privateKey(secret)).toString('base64') };
  };
  return async () => Object.assign(data, { approval: await ctx.step('approval', approve) });
}

function signedBytes(order: trading.Route, claims: Omit<trading.Approval, 'signature'>): Buffer {
  return Buffer.from(`skein/order-approval/1\0${canonicalJson({ ...order, approval: claims })}`);
}

function readSeed(ctx: Pick<AgentContext, 'runtime'>): Promise<Uint8Array> {
  const seed = fleetServices(ctx)?.approvalSeed;
  if (seed === undefined) throw asFinal(new InvalidOptionError('approvalKey needs a running fleet'));
  return seed();
}

function privateKey(seed: Uint8Array): KeyObject {
  return createPrivateKey({ key: Buffer.concat([PKCS8_PREFIX, seed]), format: 'der', type: 'pkcs8' });
}
