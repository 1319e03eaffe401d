/**
 * Three queues. The job id makes each hand-over idempotent. Completed jobs are kept, because the
 * other systems keep their history.
 */
import { Queue, Worker } from 'bullmq';
import { Completions, CONCURRENCY, type Item, type Pipeline, step, STEPS } from '../workload.ts';

export async function open(_directory: string, [port]: readonly number[]): Promise<Pipeline> {
  const connection = { host: '127.0.0.1', port: port! };
  const completions = new Completions();
  const queues = STEPS.map((name) => new Queue<Item>(name, { connection }));
  const workers = STEPS.map((name, i) => {
    const handle = async ({ data }: { readonly data: Item }): Promise<Item | undefined> => {
      const item = await step(data);
      const next = queues[i + 1];
      if (next === undefined) return item;
      await next.add('step', item, { jobId: item.id });
      return undefined;
    };
    return new Worker(name, handle, { connection, concurrency: CONCURRENCY });
  });
  workers
    .at(-1)!
    .on('completed', (_job: unknown, item: Item | undefined) => completions.complete(item!));
  await Promise.all([...queues, ...workers].map((each) => each.waitUntilReady()));
  return {
    async run(item) {
      const finished = completions.wait(item.id);
      await queues[0]!.add('step', item, { jobId: item.id });
      return finished;
    },
    close: () => Promise.all([...workers, ...queues].map((each) => each.close())),
  };
}
