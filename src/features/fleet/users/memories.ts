/** Reads and changes a cluster's memories for a client that has no replica, by asking the nodes. */
import type { memory } from '../../../core/contracts/index.ts';
import { errorMessage, SkeinError } from '../../../core/kernel/index.ts';
import type { Amended } from '../../memory/index.ts';
import type { Holders, MemoryTask, NodeTask } from './types.ts';

export interface UserRecords {
  readonly records: readonly memory.EngramRecord[];
  /** One sentence for each node that did not answer. It may be the only one with the memory of its region. */
  readonly notes: readonly string[];
}

/** What a node answers to a change. `refused` is the memory's reason, which another node would repeat. */
export type NodeAmended = Amended | { readonly refused: string } | null;

export async function performMemoryTask({ nodes }: Holders, task: MemoryTask): Promise<UserRecords | NodeAmended> {
  const notes: string[] = [];
  const ask = (node: Holders['nodes'][number], asked: NodeTask): Promise<unknown> =>
    node.ask(asked).catch((error: unknown) => (notes.push(`No answer from ${node.name}: ${errorMessage(error)}`), null));
  if (task.do === 'memories') {
    const answers = await Promise.all(nodes.map((node) => ask(node, { do: 'export', user: task.user, learned: task.ids })));
    if (notes.length === nodes.length) throw new SkeinError('unreachable', notes.join('; '));
    const records = (answers as (memory.EngramRecord[] | null)[]).flatMap((answer) => answer ?? []);
    return { records: [...new Map(records.map((one) => [one.id, one])).values()], notes };
  }
  for (const node of nodes) {
    const amended = (await ask(node, task)) as NodeAmended; // oxlint-disable-line no-await-in-loop -- only one node may write
    if (amended !== null) return amended;
  }
  if (notes.length > 0) throw new SkeinError('unreachable', `the change may not have been made. ${notes.join('; ')}`);
  return null;
}
