/**
 * Capabilities of a repository: handed out by a reviewer, passed on narrower by whoever holds one, and accepted for a principal by the
 * holder's own key, so that nobody uses a chain that was made for somebody else. What was accepted the gate in force reads; a chain
 * that widens, expired or is signed by nobody who may is worth nothing, wherever its file came from.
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
import { type PolicyFiles, readPublicKey, readReviewerKey, verifyReview } from '../../runtime/embedded/index.ts';
import { refuse } from '../problem.ts';
import type { Outcome } from '../types.ts';

const PRIMITIVES = { verify: verifyReview };

/** What is handed from one to the next, as JSON. */
export interface CapabilityFile {
  readonly schema: 'skein.capability.v1';
  readonly chain: readonly CapabilityLink[];
}

interface Accepted {
  readonly chain: readonly CapabilityLink[];
  readonly principal: string;
  /** Of the holder, over the capability and the principal. */
  readonly signature: string;
}

const acceptance = (id: string, principal: string): Uint8Array =>
  utf8(canonicalJson({ purpose: 'skein.capability-use.v1', id, principal }));

export interface GrantOptions {
  /** Private key in PEM: of a reviewer for a new one, of the holder for one that is passed on. */
  readonly key: string;
  /** Public key of who gets it: a PEM file or 64 hexadecimal digits. */
  readonly to: string;
  readonly terms: Omit<CapabilityTerms, 'holder'>;
  /** What is passed on. */
  readonly from: CapabilityFile | null;
  readonly authorities: readonly Reviewer[];
  readonly now: number;
}

export function grantCapability({ key, to, terms, from, authorities, now }: GrantOptions): Outcome<CapabilityFile> {
  const own = readReviewerKey(key);
  if (typeof own === 'string') return refuse('missing', own, [], 'openssl genpkey -algorithm ed25519 -out key.pem');
  const holder = /^[0-9a-f]{64}$/.test(to) ? to : readPublicKey(to);
  if (holder === null) return refuse('missing', `${to} is not an Ed25519 public key`, [], 'openssl pkey -in key.pem -pubout');
  const chain = delegate(from?.chain ?? [], { ...terms, holder }, (bytes) => fromHex(own.sign(bytes))!);
  const checked = verifyCapability(chain, keysOf(authorities), now, PRIMITIVES);
  if (checked.ok) return { ok: true, value: { schema: 'skein.capability.v1', chain } };
  const next =
    from === null
      ? 'sign with the key of a reviewer of the active policy'
      : 'delegate only a subset of the capability, with the key of its holder';
  return refuse('policy', `the capability would be invalid: ${checked.problem}`, [], next);
}

/** From now on the gate in force counts it for this principal. */
export function acceptCapability(
  files: PolicyFiles,
  { chain }: CapabilityFile,
  {
    key,
    principal,
    authorities,
    now,
  }: { readonly key: string; readonly principal: string } & Pick<GrantOptions, 'authorities' | 'now'>,
): Outcome<Capability> {
  const own = readReviewerKey(key);
  if (typeof own === 'string') return refuse('missing', own, [], 'pass the private key of the capability holder');
  const checked = verifyCapability(chain, keysOf(authorities), now, PRIMITIVES);
  if (!checked.ok) return refuse('policy', `the capability is invalid: ${checked.problem}`, [], 'ask for a new one');
  const { capability } = checked;
  if (capability.holder !== own.publicKey)
    return refuse('policy', 'the capability was granted to another key', [], 'use the key of its holder');
  const signature = own.sign(acceptance(capability.id, principal));
  files.putCapability(capability.id, { chain, principal, signature } satisfies Accepted);
  return { ok: true, value: capability };
}

/** Read once when a gate opens; whether one has expired is asked with each deed. */
export function acceptedCapabilities(
  files: PolicyFiles,
  authorities: readonly Reviewer[],
): (principal: string) => readonly Capability[] {
  const held = new Map<string, Capability[]>();
  for (const { chain, principal, signature } of files.capabilities() as readonly Accepted[]) {
    const checked = verifyCapability(chain, keysOf(authorities), 0, PRIMITIVES);
    if (!checked.ok) continue;
    const { capability } = checked;
    if (!verifyReview(fromHex(capability.holder)!, acceptance(capability.id, principal), fromHex(signature) ?? new Uint8Array()))
      continue;
    held.set(principal, [...(held.get(principal) ?? []), capability]);
  }
  return (principal) => held.get(principal) ?? NONE;
}

const NONE: readonly Capability[] = [];

function keysOf(authorities: readonly Reviewer[]): Uint8Array[] {
  return authorities.map(({ key }) => fromHex(key)!);
}
