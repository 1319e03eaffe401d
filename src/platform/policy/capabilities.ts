/**
 * Grants, delegates and accepts capabilities. Here a capability is a signed permission that can
 * only be narrowed.
 *
 * A policy reviewer issues a capability, and each holder can delegate a subset of it. The
 * delegations form a chain. The last holder accepts the capability for one principal, the agent
 * that will use it. Accepting needs the holder's own key, so a copied chain is useless to others.
 *
 * The policy gate applies accepted capabilities. It ignores a chain that has expired, that does not
 * start at a reviewer, or in which a link permits more than the one before.
 */
import { canonicalJson, fromHex, utf8 } from '../../core/kernel/index.ts';
import {
  type Capability,
  type CapabilityLink,
  type CapabilityTerms,
  delegate,
  type Reviewer,
  verifyCapability,
} from '../../core/governance/index.ts';
import type { PolicyFiles } from '../../runtime/embedded/index.ts';
import {
  readPublicKey,
  readReviewerKey,
  verifyReview,
} from '../../runtime/embedded/policy/files.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';

const PRIMITIVES = { verify: verifyReview };

/** The JSON file in which a capability is passed to its next holder. */
export interface CapabilityFile {
  readonly schema: 'skein.capability.v1';
  readonly chain: readonly CapabilityLink[];
}

interface Accepted {
  readonly chain: readonly CapabilityLink[];
  readonly principal: string;
  /** The holder's signature over the capability id and the principal. */
  readonly signature: string;
}

const acceptanceStatement = (id: string, principal: string): Uint8Array =>
  utf8(canonicalJson({ purpose: 'skein.capability-use.v1', id, principal }));

export interface GrantOptions {
  /**
   * Path of a private key in PEM format: a reviewer's for a new capability, the holder's for a
   * delegation.
   */
  readonly key: string;
  /** The recipient's public key: a PEM file or 64 hexadecimal digits. */
  readonly to: string;
  /** What the capability permits, and until when. */
  readonly terms: Omit<CapabilityTerms, 'holder'>;
  /** The capability to delegate, or null to issue a new one. */
  readonly from: CapabilityFile | null;
  /** The reviewers at whom a valid chain may start. */
  readonly authorities: readonly Reviewer[];
  readonly now: number;
}

export function grantCapability({
  key,
  to,
  terms,
  from,
  authorities,
  now,
}: GrantOptions): Outcome<CapabilityFile> {
  const signingKey = readReviewerKey(key);
  if (typeof signingKey === 'string') {
    return refuse({
      kind: 'missing',
      what: signingKey,
      next: 'openssl genpkey -algorithm ed25519 -out key.pem',
    });
  }
  const holder = /^[0-9a-f]{64}$/.test(to) ? to : readPublicKey(to);
  if (holder === null) {
    return refuse({
      kind: 'missing',
      what: `${to} is not an Ed25519 public key`,
      next: 'openssl pkey -in key.pem -pubout',
    });
  }
  const chain = delegate(from?.chain ?? [], { ...terms, holder }, (bytes) =>
    fromHex(signingKey.sign(bytes))!,
  );
  const checked = verifyCapability(chain, reviewerPublicKeys(authorities), now, PRIMITIVES);
  if (checked.ok) return { ok: true, value: { schema: 'skein.capability.v1', chain } };
  const next =
    from === null
      ? 'sign with the key of a reviewer of the active policy'
      : 'delegate only a subset of the capability, with the key of its holder';
  return refuse({
    kind: 'policy',
    what: `the capability would be invalid: ${checked.problem}`,
    next,
  });
}

/**
 * Verifies a capability and stores the holder's acceptance, so that the policy gate applies it to
 * `principal`.
 */
export function acceptCapability(
  files: PolicyFiles,
  { chain }: CapabilityFile,
  {
    key,
    principal,
    authorities,
    now,
  }: { readonly key: string; readonly principal: string } & Pick<
    GrantOptions,
    'authorities' | 'now'
  >,
): Outcome<Capability> {
  const signingKey = readReviewerKey(key);
  if (typeof signingKey === 'string') {
    return refuse({
      kind: 'missing',
      what: signingKey,
      next: 'pass the private key of the capability holder',
    });
  }
  const checked = verifyCapability(chain, reviewerPublicKeys(authorities), now, PRIMITIVES);
  if (!checked.ok) {
    return refuse({
      kind: 'policy',
      what: `the capability is invalid: ${checked.problem}`,
      next: 'ask for a new one',
    });
  }
  const { capability } = checked;
  if (capability.holder !== signingKey.publicKey) {
    return refuse({
      kind: 'policy',
      what: 'the capability was granted to another key',
      next: 'use the key of its holder',
    });
  }
  const signature = signingKey.sign(acceptanceStatement(capability.id, principal));
  files.putCapability(capability.id, { chain, principal, signature } satisfies Accepted);
  return { ok: true, value: capability };
}

/**
 * Loads the accepted capabilities and returns a lookup by principal. This runs once when a gate
 * opens, so chains are verified at time 0, which ignores expiry. The gate checks expiry on each
 * request.
 */
export function acceptedCapabilities(
  files: PolicyFiles,
  authorities: readonly Reviewer[],
): (principal: string) => readonly Capability[] {
  const byPrincipal = new Map<string, Capability[]>();
  for (const { chain, principal, signature } of files.capabilities() as readonly Accepted[]) {
    const checked = verifyCapability(chain, reviewerPublicKeys(authorities), 0, PRIMITIVES);
    if (!checked.ok) continue;
    const { capability } = checked;
    if (
      !verifyReview(
        fromHex(capability.holder)!,
        acceptanceStatement(capability.id, principal),
        fromHex(signature) ?? new Uint8Array(),
      )
    ) {
      continue;
    }
    byPrincipal.set(principal, [...(byPrincipal.get(principal) ?? []), capability]);
  }
  return (principal) => byPrincipal.get(principal) ?? NONE;
}

const NONE: readonly Capability[] = [];

function reviewerPublicKeys(authorities: readonly Reviewer[]): Uint8Array[] {
  return authorities.map(({ key }) => fromHex(key)!);
}
