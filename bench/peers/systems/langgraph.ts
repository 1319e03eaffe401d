/** A graph of three nodes with a synchronous SQLite checkpoint after each. */
import { Annotation, END, START, StateGraph } from '@langchain/langgraph';
import { SqliteSaver } from '@langchain/langgraph-checkpoint-sqlite';
import { type Item, type Pipeline, step } from '../workload.ts';

export async function open(directory: string): Promise<Pipeline> {
  const checkpointer = SqliteSaver.fromConnString(`${directory}/graph.db`);
  checkpointer.db.pragma('journal_mode=WAL');
  checkpointer.db.pragma('synchronous=FULL');
  const node = async ({ item }: { readonly item: Item }): Promise<{ item: Item }> => ({
    item: await step(item),
  });
  const graph = new StateGraph(Annotation.Root({ item: Annotation<Item>() }))
    .addSequence({ one: node, two: node, three: node })
    .addEdge(START, 'one')
    .addEdge('three', END)
    .compile({ checkpointer });
  return {
    run: async (item) =>
      (await graph.invoke({ item }, { configurable: { thread_id: item.id }, durability: 'sync' }))
        .item,
    close: () => checkpointer.db.close(),
  };
}
