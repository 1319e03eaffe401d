/** What the agent of an entity stores, and the requests that handlers send to it. */
import type { ShardProbe } from '../types.ts';
import type { EntitySnapshot } from './entity-types.ts';

export type Fields = Readonly<Record<string, unknown>>;

export interface Lease {
  /** The idempotency key of the handler, or of its item of `ctx.map`. */
  readonly holder: string;
  readonly message: string;
  readonly by: string | null;
  /** When it ends if its message is a dead letter. */
  readonly until: number;
  /**
   * Identifies the call of `lease`, and the partition of its message. Absent if that message's node
   * cannot say when the call has ended. The lease then lasts as long as the message is open, and at
   * least until `until`.
   */
  readonly call?: { readonly token: string; readonly partition: number };
}

export interface EntityState {
  /**
   * As published, so that a schema's transforms apply only once. Null until the first delta, and
   * after a deletion.
   */
  readonly fields: Fields | null;
  readonly version: number;
  readonly lease: Lease | null;
  /**
   * The holders without a token that have lost the lease. A retry of their message must not
   * continue the work.
   */
  readonly evicted: readonly string[];
}

export interface EntityRequest {
  readonly entity: string;
  readonly changes?: Fields | null | undefined;
  /** Set if the sender acts under a lease, or asks for one. */
  readonly holder?: string | undefined;
  readonly action?: 'acquire' | 'renew' | 'release' | undefined;
  readonly ttlMs?: number | undefined;
  /** The token of the sender's lease. */
  readonly token?: string | undefined;
  /**
   * For `acquire`: the sender's partition, and whether none of its other calls can have the lease.
   */
  readonly sender?: { readonly partition: number; readonly isAlone: boolean } | undefined;
  /** Set if an erasure has deleted the entity, which had this version. */
  readonly erasedVersion?: number | undefined;
}

/** `replaced` is the other message whose lease, `replacedLease`, the new one has replaced. */
export type Grant = EntitySnapshot & {
  readonly token?: string;
  readonly replaced?: string;
  readonly replacedLease?: Lease;
};

export function isHeldBy(
  lease: Lease | null,
  { holder, token }: Pick<EntityRequest, 'holder' | 'token'>,
): boolean {
  if (lease === null) return false;
  return lease.call === undefined || token === undefined
    ? lease.holder === holder
    : lease.call.token === token;
}

export async function isInForce(
  probe: ShardProbe | undefined,
  lease: Lease,
  now: number,
): Promise<boolean> {
  const { call, by, message, until } = lease;
  const state = call && (await probe?.readHolder(call.partition, `${by}/${message}`, call.token));
  if (state != null) return state === 'holding' || (state === 'failed' && until > now);
  return until > now || ((await probe?.isOpen(message)) ?? false);
}
