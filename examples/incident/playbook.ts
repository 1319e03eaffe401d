/** What earlier incidents taught, kept in memory. Read it with `skein memory recall api-service`. */
import type { Memory } from 'skein/memory';

const TAG = 'incident';

/** The number of workers that repaired the service's latest incident, or null before the first. */
export async function recallWorkers(memory: Memory, service: string): Promise<number | null> {
  const { found } = await memory.recall({ tags: [TAG], limit: 100 });
  const [latest] = found.filter(({ text }) => text.startsWith(`${service} `)).toSorted((a, b) => b.at - a.at);
  const workers = /recovered with (\d+) workers/.exec(latest?.text ?? '')?.[1];
  return workers === undefined ? null : Number(workers);
}

export async function recordOutcome(memory: Memory, service: string, perSecond: number, workers: number): Promise<void> {
  const text = `${service} was slow at ${perSecond} requests a second and recovered with ${workers} workers`;
  await memory.learn({ text, tags: [TAG] });
}
