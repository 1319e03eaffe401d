/** How far a word counts: pure arithmetic, rows in and scores out. Whoever asks keeps the evidence. */
export { eigenTrust, type TrustGraph } from './eigen-trust.ts';
export { type Evidence, Reputation } from './reputation.ts';
export { transitiveTrust, type Vouch } from './transitive.ts';
export { authorityOf, effectiveConfidence, type Word } from './confidence.ts';
export { DEFAULT_TRUST, type TrustBasis, trustTable } from './trust.ts';
