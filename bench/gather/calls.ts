/** The work that the members do, and the baseline: the same calls without a mesh. */
import { Agent, get } from 'node:http';
import { text } from 'node:stream/consumers';
import { type Contract, defineContract, Type } from '../../src/entry/index.ts';

const Question = Type.Object({ path: Type.String() });
type QuestionContract = Contract<{ path: string }, string>;
export const AskMembers: QuestionContract = defineContract('ask-members', Question, {
  result: Type.String(),
});
export const AskAgents: QuestionContract = defineContract('ask-agents', Question, {
  result: Type.String(),
});

/** The milliseconds until that share of the calls had answered. */
export interface CallLatencies {
  readonly p95: number;
  readonly p99: number;
}

const agent = new Agent({ keepAlive: true, maxFreeSockets: 10_000 });

export function askModel(
  port: number,
  path: string,
  member: string,
  signal: AbortSignal,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = { host: '127.0.0.1', port, path: `${path}/${member}`, agent, signal };
    get(request, (response) => resolve(text(response))).on('error', reject);
  });
}

/** Makes all calls at once, and aborts the last percent. */
export async function plainCalls(
  port: number,
  path: string,
  members: readonly string[],
): Promise<CallLatencies> {
  const p95 = Math.ceil((members.length * 95) / 100);
  const p99 = Math.ceil((members.length * 99) / 100);
  const times: number[] = [];
  const open = new Set<AbortController>();
  const started = performance.now();
  await new Promise<void>((resolve, reject) => {
    for (const member of members) {
      const call = new AbortController();
      open.add(call);
      askModel(port, path, member, call.signal).then(() => {
        open.delete(call);
        if (times.push(performance.now() - started) === p99) resolve();
      }, reject);
    }
  });
  for (const call of open) call.abort();
  return { p95: times[p95 - 1]!, p99: times[p99 - 1]! };
}
