/** The values of the settings `evidence`, `require` and `candidates`. */
export const EVIDENCE_DEPTHS = ['off', 'quick', 'full'] as const;
export const REQUIRED_LABELS = ['verified', 'confirmed', 'none'] as const;
export const CANDIDATES_MAX = 8;
