/**
 * The state of every agent of a mesh, as arrays indexed by agent number in memory that all threads share. It therefore survives
 * the death of a host thread, and a halt takes effect at once even if an event loop hangs. It takes 16 bytes per agent, and
 * untouched pages cost nothing.
 */
export interface AgentColumns {
  readonly alive: Uint8Array;
  /** 1 if the agent is halted. It then starts no work, and its work in progress is discarded. */
  readonly held: Uint8Array;
  /** The hash of the broadcasts that the agent has received. */
  readonly context: Uint32Array;
  /** The number of its commits. */
  readonly done: Uint32Array;
  /** Its queue depth, including work in progress. */
  readonly depth: Uint16Array;
  /**
   * The number of its running calls to the user's module. A call is counted before `held` is read, so a halt either sees the call
   * or prevents it.
   */
  readonly calls: Uint16Array;
  /** The number of its running calls that are no longer awaited, for example because they exceeded their time limit. */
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
