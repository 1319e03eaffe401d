/** Mesh diagnostics: which agents are slow, and what busy agents are waiting for. */
import { formatDuration } from '../../../core/kernel/duration.ts';
import { pluralize, ITEMS_SHOWN_MAX } from '../format.ts';
import type { WorkInProgress } from '../io/index.ts';
import type { LiveMesh } from '../live-mesh.ts';
import { unknownTarget } from './replies.ts';
import type { MeshCommandReply, Line } from './types.ts';

/** A reply, with the agents and jobs that it mentions, so that a follow-up command can refer to them. */
interface Diagnosis {
  readonly agents: readonly number[];
  readonly jobs: readonly number[];
  readonly answer: MeshCommandReply;
}

/** An event loop lag above this indicates an overloaded host. */
const BUSY_MS = 25;
const EXAMINED_MAX = 10_000;
const STUCK_SHOWN = 10;

export async function slowestAgents(mesh: LiveMesh): Promise<Diagnosis> {
  const sectors = await Promise.all(Array.from(mesh.sectors.keys(), (sector) => mesh.sector(sector)));
  const slow = sectors
    .flatMap((sector) => sector?.slowest ?? [])
    .toSorted((a, b) => b.impedanceMs - a.impedanceMs)
    .slice(0, ITEMS_SHOWN_MAX);
  const says = slow.map(({ agent, impedanceMs }) => ({
    text: `agent ${agent} (class ${mesh.classOf(agent)}) needs ${formatDuration(impedanceMs)} to be ready`,
  }));
  const answer: MeshCommandReply = { ok: true, says: [{ text: 'slowest agents', tone: 'strong' }, ...says], data: slow };
  return { agents: slow.map(({ agent }) => agent), jobs: [], answer };
}

/** The longest-running work in the targets, or in the whole mesh if there are none. */
export async function stuckAgents(mesh: LiveMesh, targets: readonly string[]): Promise<Diagnosis> {
  const members = targets.map((target) => new Set(mesh.agentsOf(target)));
  const unknown = targets.find((_, i) => members[i]!.size === 0);
  if (unknown !== undefined) return { agents: [], jobs: [], answer: unknownTarget(unknown) };
  // All work in progress, the longest-running first.
  const all = await mesh.inHand(EXAMINED_MAX);
  const busy = all.filter(({ agent }) => targets.length === 0 || members.some((each) => each.has(agent)));
  const shown = busy.slice(0, STUCK_SHOWN);
  const causes = await Promise.all(shown.map((each) => diagnoseWait(mesh, each, all)));
  const says = shown.flatMap(({ agent, text, waitingOn, sinceMs }, i): Line[] => [
    { text: `agent ${agent} (class ${mesh.classOf(agent)})`, tone: 'strong' },
    { text: `  task "${text}", waiting on ${waitingOn} for ${formatDuration(sinceMs)}` },
    { text: `  cause: ${causes[i]!}` },
  ]);
  if (busy.length === 0) {
    says.push({ text: `no agent${targets.length === 0 ? '' : ` in ${targets.join(', ')}`} is busy right now` });
  }
  if (busy.length > shown.length) says.push({ text: `these are the ${STUCK_SHOWN} longest-running tasks`, tone: 'dim' });
  return {
    agents: [...new Set(shown.map(({ agent }) => agent))],
    jobs: shown.flatMap(({ operation }) => (operation.startsWith('job/') ? [Number(operation.slice('job/'.length))] : [])),
    answer: { ok: true, says, data: shown.map((each, i) => ({ ...each, cause: causes[i] })) },
  };
}

async function diagnoseWait(
  mesh: LiveMesh,
  { agent, waitingOn }: WorkInProgress,
  all: readonly WorkInProgress[],
): Promise<string> {
  const othersWaiting = all.filter((each) => each.waitingOn === waitingOn).length - 1;
  // By default, `waitingOn` is a description that starts with "its". Any other text is a cause that the user's agent code has
  // named itself.
  if (!waitingOn.startsWith('its ')) {
    return `${waitingOn} (${othersWaiting > 0 ? `${pluralize(othersWaiting, 'other')} also waiting for it` : 'no other agent is waiting for it'})`;
  }
  const row = await mesh.agent(agent);
  if (row !== null && row.wakeLateMs > BUSY_MS) {
    return `its host is overloaded: timers fire ${formatDuration(row.wakeLateMs)} late`;
  }
  return `${waitingOn} has not finished${row === null ? '' : `; it normally takes ${formatDuration(row.serviceMs)}`}`;
}
