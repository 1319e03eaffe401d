/**
 * What a rejected change costs in tokens, and how much of a finished task reaches those that need
 * it. The requests are recorded from `skein run` with scripted replies, and sent to a real
 * llama-server.
 */
import { hasLlamaServer, withLlamaServer } from '../examples/cost/llama-server.ts';
import { type Attempt, type ChatRequest, recordRun } from '../examples/cost/record-run.ts';
import { retriedTasks, scriptedTasks, withQuickCheck } from '../examples/cost/workload.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { row, seededDraw } from './context/tasks.ts';

export default async function bench(): Promise<Measurement[]> {
  if (!hasLlamaServer()) throw new Error('this benchmark needs llama-server on the PATH');
  return [...(await measureRetries()), ...(await measureResults())];
}

/**
 * The tokens of four tasks after each of their three attempts: uncached prompt tokens, and the
 * model's output.
 */
async function countRetries(context: object, rereads: boolean): Promise<number[]> {
  const tasks = 4;
  const recorded = await recordRun(retriedTasks(seededDraw(1), tasks, rereads), context);
  // The order of a run's retries depends on how long its checks take.
  const attempts = recorded.toSorted((a, b) => a.retry - b.retry || a.task.localeCompare(b.task));

  return withLlamaServer([], async (server) => {
    // The prefix is cached beforehand: as part of the first attempts, it would make retries look
    // cheaper.
    await server.count(attempts[tasks - 1]!.requests.slice(0, 1));
    const totals = [0, 0, 0];
    for (const { task } of attempts.slice(0, tasks)) {
      for (const { requests, outputs, retry } of attempts.filter(
        (attempt) => attempt.task === task,
      )) {
        const tokens =
          (await server.count(requests)).processed + (await server.countText(outputs.join('')));
        for (let later = retry; later < totals.length; later++) totals[later]! += tokens / tasks;
      }
    }
    return totals;
  });
}

async function measureRetries(): Promise<Measurement[]> {
  const [first = 0, repaired = 0, restarted = 0] = await countRetries({}, false);
  const [, reread = 0] = await countRetries({}, true);
  const [, forgotten = 0] = await countRetries({ resume: false }, true);
  return [
    { ...row('With a repair', repaired, 'first attempt', first), target: { ratio: 1.3 } },
    row('With a repair that reads its file again', reread, 'first attempt', first),
    row('With a repair in a new conversation', forgotten, 'first attempt', first),
    row('With a repair and a restart', restarted, 'first attempt', first),
  ];
}

/** What a dependent task's prompt says of a finished task, against that task's conversation. */
async function measureResults(): Promise<Measurement[]> {
  const tasks = scriptedTasks(seededDraw(1), 5).map(withQuickCheck);
  const chain = tasks.map((task, i) => ({ ...task, needs: i === 0 ? [] : [tasks[i - 1]!.id] }));
  const independent = await recordRun(tasks, {});
  const dependent = await recordRun(chain, {});

  return withLlamaServer([], async (server) => {
    const count = (messages: ChatRequest['messages']): Promise<number> =>
      server.countText(messages.map(({ content }) => content ?? '').join('\n'));
    const prompts = (attempts: readonly Attempt[]): Promise<number> =>
      count(attempts.map(({ requests }) => requests[0]!.messages[1]!));

    const needed = dependent.slice(0, -1);
    const results = (await prompts(dependent)) - (await prompts(independent));
    const conversations = await count(
      needed.flatMap(({ requests }) => requests.at(-1)!.messages.slice(2)),
    );
    const measured = row(
      'A result in a dependent task',
      results / needed.length,
      'its conversation',
      conversations / needed.length,
    );
    return [{ ...measured, target: { ratio: 0.1 } }];
  });
}
