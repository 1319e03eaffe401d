/**
 * Access control between shards (long-lived processes that request work from each other): whether another shard may use a
 * capability of this one. Trust levels and authorities are granted by the receiver and looked up by the sender's authenticated
 * address, so nothing that a sender claims about itself counts.
 */

export const TRUST_MIN = 1;
export const TRUST_MAX = 10;

/** What a shard grants to one of its peers. */
export interface PeerGrant {
  /** From 1 to 10. Default: 1. */
  readonly trust?: number;
  /** Names of your own, such as `data_deletion`. Default: none. */
  readonly authorities?: readonly string[];
}

/** What a peer needs in order to use a capability. */
export interface AccessRequirement {
  /** The lowest trust level that is accepted, from 1 to 10. Default: 1. */
  readonly trust?: number;
  /** An authority that the peer must have been granted. */
  readonly authority?: string;
}

export interface AccessRules {
  /** By address. */
  readonly grants: ReadonlyMap<string, PeerGrant>;
  /** By capability. */
  readonly requirements: ReadonlyMap<string, AccessRequirement>;
}

/** Why the shard at `address` does not meet the requirement, or null if it does. */
export function accessDenial({ grants }: AccessRules, required: AccessRequirement, address: string): string | null {
  const { trust = TRUST_MIN, authorities = [] } = grants.get(address) ?? {};
  if (trust < (required.trust ?? TRUST_MIN)) return `has trust level ${trust}, and ${required.trust} is required`;
  if (required.authority === undefined || authorities.includes(required.authority)) return null;
  return `lacks the authority ${required.authority}`;
}
