/**
 * What every agent of a mesh is and knows, by number, in memory that all its threads share: a host thread that dies takes none of it
 * along, and a halt counts at once, also where a loop hangs. 16 B an agent; pages that nobody touched cost nothing.
 */
export interface AgentColumns {
  readonly alive: Uint8Array;
  /** Halted: begins nothing, and what it has in hand comes to nothing. */
  readonly held: Uint8Array;
  /** The hash of everything that it was told. */
  readonly context: Uint32Array;
  /** How much it has done. */
  readonly done: Uint32Array;
  /** What it has in hand. */
  readonly depth: Uint16Array;
  /** Calls of its program that have not ended. Counted before its halt is looked at, so that whoever halts it sees one or prevents it. */
  readonly calls: Uint16Array;
  /** Those of `calls` that are no longer awaited. */
  readonly abandoned: Uint16Array;
}

export function agentColumns(agentsMax: number): AgentColumns {
  const column = (bytes: number): SharedArrayBuffer => new SharedArrayBuffer(agentsMax * bytes);
  return {
    alive: new Uint8Array(column(1)),
    held: new Uint8Array(column(1)),
    context: new Uint32Array(column(4)),
    done: new Uint32Array(column(4)),
    depth: new Uint16Array(column(2)),
    calls: new Uint16Array(column(2)),
    abandoned: new Uint16Array(column(2)),
  };
}
