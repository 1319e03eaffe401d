/**
 * Applies a mesh host's heartbeat to the coordinator's agent registry. One heartbeat covers all of the host's agents, with a
 * liveness bitmap and the rows that changed. For 30,000 agents on ten hosts that is 30 KB/s, where per-agent heartbeats would be
 * 6,000 messages a second. A host can report only its own agents, and its timestamps are corrected for its clock offset.
 */
import type { mesh } from '../../../core/contracts/index.ts';
import type { Registry } from './registry.ts';

export type HeartbeatResult =
  | { readonly ok: true; readonly alive: number; readonly gone: number }
  | { readonly ok: false; readonly reason: 'wrong-length' | 'row-outside' | 'old' };

/**
 * Applies one heartbeat, and returns how many agents are `alive` and how many have just gone offline (`gone`). `agents[i]` is the
 * mesh-wide number of the host's i-th agent, and `offsetMs` is the host's clock minus the local one. `last.sequence` is the
 * sequence number of the previous heartbeat, and is updated.
 */
export function applyHostHeartbeat(
  registry: Registry,
  agents: ArrayLike<number>,
  heartbeat: mesh.HostHeartbeat,
  offsetMs: number,
  last: { sequence: number },
): HeartbeatResult {
  const { alive, rows, sequence } = heartbeat;
  if (sequence <= last.sequence) return { ok: false, reason: 'old' };
  if (alive.length !== Math.ceil(agents.length / 8)) return { ok: false, reason: 'wrong-length' };
  if (rows.some(({ index }) => index >= agents.length)) return { ok: false, reason: 'row-outside' };
  last.sequence = sequence;
  const at = heartbeat.at - offsetMs;
  let up = 0;
  let gone = 0;
  for (let i = 0; i < agents.length; i++) {
    const agent = agents[i]!;
    if ((alive[i >>> 3]! & (1 << (i & 7))) !== 0) {
      registry.recordHeartbeat(agent, at);
      registry.wakeLateMs[agent] = heartbeat.wakeLateMs;
      up += 1;
    } else if (registry.healthState(agent) === 'active' || registry.healthState(agent) === 'degraded') {
      registry.setState(agent, 'offline');
      gone += 1;
    }
  }
  for (const { index, queueDepth, queueAgeMs } of rows) {
    registry.queueDepth[agents[index]!] = Math.min(queueDepth, 65_535);
    registry.queueAt[agents[index]!] = at - queueAgeMs;
  }
  return { ok: true, alive: up, gone };
}
