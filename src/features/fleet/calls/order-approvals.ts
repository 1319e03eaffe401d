/**
 * Signs and verifies the approvals of contracts with the option `approval`. The signature is made
 * when a handler starts, because only then has the message passed every rule, trim and person. A
 * message that waits or is denied therefore never has one.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  verify,
} from 'node:crypto';
import { trading } from '../contracts/index.ts';
import {
  canonicalJson,
  checkArgument,
  equalJson,
  getField,
  InvalidOptionError,
  is,
  type Json,
  sha256Hex,
} from '../../../core/kernel/index.ts';
import { aContract, type Contract } from '../../../core/protocol/schemas/contract.ts';
import { readApproval } from '../../../core/ports/gate.ts';
import { asFinal } from '../engine/failures.ts';
import type { AgentContext } from '../engine/index.ts';
import { fleetServices } from './handler-services.ts';

/**
 * The approval with which a message is sent. The policy gate replaces it with a signed one if it
 * lets the message pass.
 */
export const PENDING_APPROVAL: trading.Approval = Object.freeze({
  decision_id: 'pending',
  policy_hash: '0'.repeat(64),
  key_id: '0'.repeat(32),
  signature: `${'A'.repeat(86)}==`,
});

/** The DER encoding of an Ed25519 private key, up to its seed (RFC 8410). */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex');

/**
 * The public key with which the fleet's policy gate signs approvals, as a step. Outside a handler,
 * use `app.approvalKey()`.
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
      (value) =>
        is.object(value, '') === null && typeof (value as { step?: unknown }).step === 'function',
    ),
  );
  return ctx.step('approval key', async () => publicApprovalKey(await readSeed(ctx)));
}

/** As 64 hexadecimal digits. */
export function publicApprovalKey(seed: Uint8Array): string {
  return Buffer.from(
    createPublicKey(privateKey(seed)).export({ format: 'jwk' }).x!,
    'base64url',
  ).toString('hex');
}

/**
 * Whether the policy gate with this key has approved exactly this data.
 *
 * @param key - From `approvalKey`.
 * @param contract - The data's contract, which has the option `approval`. Default:
 *   `trading.RouteIntent`.
 * @example
 * if (!verifyApproval(payment, await approvalKey(ctx), Payment)) throw new NonRetryableError('the payment is not approved');
 */
export function verifyApproval(
  data: object,
  key: string,
  contract: Contract = trading.RouteIntent,
): boolean {
  checkArgument(
    'verifyApproval',
    'key',
    key,
    is.matching(/^[0-9a-f]{64}$/, 'the awaited result of approvalKey()'),
  );
  checkArgument('verifyApproval', 'contract', contract, aContract);
  const field = contract.approval;
  if (field === undefined) {
    throw new InvalidOptionError(`verifyApproval: ${contract.type} lacks the option approval`);
  }
  if (!contract.check(data)) return false;

  const { signature, ...claims }: Record<string, unknown> = Object(getField(data, field));
  if (typeof signature !== 'string') return false;

  const x = Buffer.from(key, 'hex').toString('base64url');
  const publicKey = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
  return verify(
    null,
    signedBytes(contract.type, { ...data, [field]: claims }),
    publicKey,
    Buffer.from(signature, 'base64'),
  );
}

/**
 * Signs the approval in this field of the message's data, if it is pending. Any other approval
 * stays as its sender made it.
 */
export async function signApproval(ctx: AgentContext, field: string): Promise<void> {
  const { type, approvals } = ctx.message;
  const data = ctx.message.data as Record<string, Json>;
  const decision = readApproval(approvals.at(-1) ?? '');
  if (decision === null || !equalJson(data[field] ?? null, PENDING_APPROVAL)) return;

  data[field] = await ctx.step('approval', async () => {
    const secret = await readSeed(ctx);
    const claims = {
      decision_id: decision.id,
      // With a policy of its own, a fleet joins two hashes.
      policy_hash: /^[0-9a-f]{64}$/.test(decision.policy)
        ? decision.policy
        : sha256Hex(decision.policy),
      key_id: createHash('sha256')
        .update(publicApprovalKey(secret), 'hex')
        .digest('hex')
        .slice(0, 32),
    };
    const signature = sign(
      null,
      signedBytes(type, { ...data, [field]: claims }),
      privateKey(secret),
    );
    return { ...claims, signature: signature.toString('base64') };
  });
}

/**
 * The prefix keeps an approval of one contract from being valid for another with the same fields.
 */
function signedBytes(type: string, dataWithClaims: object): Buffer {
  const prefix =
    type === trading.RouteIntent.type ? 'skein/order-approval/1' : `skein/approval/1/${type}`;
  return Buffer.from(`${prefix}\0${canonicalJson(dataWithClaims)}`);
}

function readSeed(ctx: Pick<AgentContext, 'runtime'>): Promise<Uint8Array> {
  const seed = fleetServices(ctx)?.approvalSeed;
  if (seed === undefined) {
    throw asFinal(new InvalidOptionError('approvalKey needs a running fleet'));
  }
  return seed();
}

function privateKey(seed: Uint8Array): KeyObject {
  return createPrivateKey({
    key: Buffer.concat([PKCS8_PREFIX, seed]),
    format: 'der',
    type: 'pkcs8',
  });
}
