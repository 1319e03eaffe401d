/** The parts of the numbered mesh's state that the page shows. */

export interface Classes {
  readonly agentClass: number;
  readonly told: number;
  readonly tookMs: { readonly p50: number; readonly p95: number } | null;
  /** Some of its agents: when each was told and when it was ready, ms before T. */
  readonly dots: readonly { readonly toldMs: number; readonly readyMs: number | null }[];
}

export interface Operation {
  readonly verb: string;
  readonly text: string;
  readonly target: number;
  readonly windowMs: number;
  readonly timed?: boolean;
  readonly invited: number;
  readonly inWindow: number;
  /** Agents by when they committed: half a millisecond each, from 10 ms before T. */
  readonly arrival: readonly number[];
  readonly offUs: { readonly p50: number; readonly p99: number } | null;
  readonly classes: readonly Classes[];
}

export interface Mesh {
  readonly at: number;
  readonly synthetic?: boolean;
  readonly status: {
    readonly agents: number;
    readonly active: number;
    readonly degraded: number;
    readonly offline: number;
    readonly quarantined: number;
    readonly mode: string;
    readonly frozen: readonly string[];
    readonly restrictions: readonly string[];
    readonly openClusters: number;
    readonly conflictsHour: number;
    readonly meanImpedanceMs: number;
    readonly underWay: readonly { readonly operation: string; readonly target: number; readonly ready: number }[];
  };
  readonly incidents: readonly { readonly at: number; readonly where: string; readonly agents: number; readonly done: string }[];
  readonly asked: readonly { readonly job: number; readonly text: string; readonly asked: readonly string[] }[];
  readonly moment: {
    readonly cells: string;
    readonly clustersPerSector: number;
    readonly agentsPerCluster: number;
    readonly counts: readonly number[];
  };
  readonly last: Operation | null;
}

/** What the page is made with. */
export interface Boot {
  /** By number of a pixel, light and dark. */
  readonly palettes: readonly [readonly string[], readonly string[]];
  readonly states: readonly string[];
  readonly classes: readonly string[];
}

/** What a verb answered: its document, and whether it did it. */
export interface Answer {
  readonly ok: boolean;
  readonly says: readonly string[];
  readonly next: string;
}
