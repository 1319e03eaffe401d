/** Of all shards here: who is silent for two seconds is gone, because nobody wants to wait longer in a demonstration. */
export const TIMING = { beatMs: 250, leaseMs: 2000 } as const;
