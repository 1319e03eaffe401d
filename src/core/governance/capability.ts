/**
 * Capabilities: signed delegation chains in which each link can only narrow the permissions. An
 * authority (a trusted root key) signs the first link, and the holder named by each link signs the
 * next. A chain is verified once, not for each request. Cedar policies then read `context.capable`,
 * which is true if a capability covers the request.
 */
import { canonicalJson, fromHex, hex, type Millis, sha256Hex, utf8 } from '../kernel/index.ts';
import type { Crypto } from '../protocol/index.ts';

const LINKS_MAX = 8; // enough for person, fleet, cluster, agent and tool, with some to spare
const NAMES_MAX = 64; // the most actions or resources in one link

export interface CapabilityTerms {
  /** Exact names, or prefixes that end in `*`. An empty list allows nothing. */
  readonly actions: readonly string[];
  readonly resources: readonly string[];
  /**
   * Upper limits for decimal fields of the request's input, such as an order's size, in
   * ten-thousandths. A request that lacks a listed field is not allowed. Other fields are
   * unlimited.
   */
  readonly limits: Readonly<Record<string, number>>;
  readonly expires: Millis;
  /** The hexadecimal public key of the holder, who may use or delegate the capability. */
  readonly holder: string;
}

export interface CapabilityLink {
  readonly terms: CapabilityTerms;
  /** The hexadecimal signature over these terms and all earlier links. */
  readonly signature: string;
}

/** A verified chain. It allows only what all of its links allow. */
export interface Capability {
  readonly id: string;
  readonly links: readonly CapabilityTerms[];
  readonly holder: string;
  readonly expires: Millis;
}

export type CapabilityResult =
  | { readonly ok: true; readonly capability: Capability }
  | { readonly ok: false; readonly problem: string };

type Primitives = Pick<Crypto, 'verify'>;

function bytesToSign(before: readonly CapabilityLink[], terms: CapabilityTerms): Uint8Array {
  return utf8(canonicalJson({ purpose: 'skein.capability.v1', before, terms }));
}

/**
 * Appends a link. `sign` must use an authority's key for the first link, and the current holder's
 * key for later ones.
 */
export function delegate(
  chain: readonly CapabilityLink[],
  terms: CapabilityTerms,
  sign: (bytes: Uint8Array) => Uint8Array,
): readonly CapabilityLink[] {
  return [...chain, { terms, signature: hex(sign(bytesToSign(chain, terms))) }];
}

/**
 * Verifies that every link is well-formed, correctly signed, unexpired, and no wider than the
 * previous one.
 */
export function verifyCapability(
  chain: readonly CapabilityLink[],
  authorities: readonly Uint8Array[],
  now: Millis,
  primitives: Primitives,
): CapabilityResult {
  if (chain.length === 0 || chain.length > LINKS_MAX) {
    return refuse(`a chain must have 1 to ${LINKS_MAX} links`);
  }
  for (const [i, { terms, signature }] of chain.entries()) {
    const problem = shapeProblem(terms, signature);
    if (problem !== null) return refuse(`link ${i}: ${problem}`);
    const before = chain.slice(0, i);
    const signers = i === 0 ? authorities : [decodeHex(chain[i - 1]!.terms.holder)];
    const bytes = bytesToSign(before, terms);
    if (!signers.some((key) => primitives.verify(key, bytes, decodeHex(signature)))) {
      return refuse(
        `link ${i} is not signed by ${i === 0 ? 'an authority' : 'the holder of the previous link'}`,
      );
    }
    if (terms.expires <= now) return refuse(`link ${i} expired ${now - terms.expires} ms ago`);
    const parent = i === 0 ? null : chain[i - 1]!.terms;
    const wider = parent === null ? null : findWidening(parent, terms);
    if (wider !== null) return refuse(`link ${i} widens ${wider}`);
  }
  const { holder, expires } = chain.at(-1)!.terms;
  return {
    ok: true,
    capability: {
      id: sha256Hex(canonicalJson(chain)),
      links: chain.map((each) => each.terms),
      holder,
      expires,
    },
  };
}

/**
 * Whether a capability allows a request. `fields` has the decimal fields of its input, in
 * ten-thousandths.
 */
export function covers(
  capability: Capability,
  request: {
    readonly action: string;
    readonly resource: string;
    readonly at: Millis;
    readonly fields: ReadonlyMap<string, bigint>;
  },
): boolean {
  return capability.links.every(
    ({ actions, resources, limits, expires }) =>
      request.at < expires &&
      actions.some((each) => matchesPattern(each, request.action)) &&
      resources.some((each) => matchesPattern(each, request.resource)) &&
      Object.entries(limits).every(
        ([field, max]) => (request.fields.get(field) ?? BigInt(max) + 1n) <= BigInt(max),
      ),
  );
}

function decodeHex(text: string): Uint8Array {
  // Unreachable after the shape check; empty bytes fail verification.
  return fromHex(text) ?? new Uint8Array(0);
}

function shapeProblem(
  { actions, resources, limits, expires, holder }: CapabilityTerms,
  signature: string,
): string | null {
  if (
    ![actions, resources].every(
      (each) =>
        Array.isArray(each) &&
        each.length <= NAMES_MAX &&
        each.every((name) => typeof name === 'string'),
    )
  ) {
    return `actions and resources must be lists of up to ${NAMES_MAX} names`;
  }
  if (!Object.values(limits).every((each) => Number.isSafeInteger(each) && each >= 0)) {
    return 'a limit must be a whole number of ten-thousandths';
  }
  if (!Number.isSafeInteger(expires)) return 'it has no expiry time';
  if (!/^[0-9a-f]{64}$/.test(holder)) return 'its holder is not a public key';
  return /^[0-9a-f]{128}$/.test(signature) ? null : 'its signature is malformed';
}

/**
 * Names the first permission that a link grants beyond those of the previous link, or returns null
 * if there is none.
 */
function findWidening(parent: CapabilityTerms, child: CapabilityTerms): string | null {
  for (const part of ['actions', 'resources'] as const) {
    const wider = child[part].find(
      (each) => !parent[part].some((allowed) => matchesPattern(allowed, each)),
    );
    if (wider !== undefined) return `${part} by ${wider}`;
  }
  if (child.expires > parent.expires) return 'its expiry';
  const field = Object.entries(parent.limits).find(
    ([name, max]) => (child.limits[name] ?? max) > max,
  );
  return field === undefined ? null : `the limit of ${field[0]}`;
}

/**
 * Matches a name against a pattern. `a*` matches any text that starts with `a`, including narrower
 * patterns.
 */
function matchesPattern(pattern: string, text: string): boolean {
  return pattern.endsWith('*') ? text.startsWith(pattern.slice(0, -1)) : text === pattern;
}

function refuse(problem: string): CapabilityResult {
  return { ok: false, problem };
}
