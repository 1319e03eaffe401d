/**
 * Trust, reputation and confidence scoring. These are pure computations: the caller supplies and
 * stores the evidence.
 */
export { eigenTrust } from './eigen-trust.ts';
export { type Evidence, Reputation } from './reputation.ts';
export { transitiveTrust, type Vouch } from './transitive.ts';
export { cappedAuthority, effectiveConfidence, type Assertion } from './confidence.ts';
export { DEFAULT_TRUST, trustTable } from './trust-table.ts';
