/**
 * Arguments: `fill` or `measure`, a state directory, the number of users, and optionally a
 * PostgreSQL URL.
 */
import { agent, defineContract, fleet, Type } from '../../src/entry/fleet.ts';

export interface UserFigures {
  readonly recall: number[];
  readonly erase: number[];
  /** The CPU time of this process for each erasure. */
  readonly eraseCpu: number[];
  readonly megabytes: number;
}

const BATCH = 500;
const [phase, home, count, store] = process.argv.slice(2) as [string, string, string, string?];
const users = Number(count);

const Say = defineContract('say', Type.Object({ who: Type.String(), text: Type.String() }), {
  user: 'who',
});
const desk = agent('desk', { offers: [Say] }, async ({ text }, ctx) =>
  text === '?' ? (await ctx.recall('car')).length : 0,
);
const app = await fleet({ name: 'desk', agents: [desk] }).open(
  store === undefined ? { home } : { home, store, partitions: 1 },
);

async function timed(rounds: number, work: (user: string) => Promise<boolean>): Promise<number[]> {
  const samples: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const user = `user ${Math.floor(((round + 0.5) * users) / rounds)}`;
    const start = performance.now();
    if (!(await work(user))) throw new Error(`the result for ${user} is wrong`);
    samples.push(performance.now() - start);
  }
  return samples;
}

if (phase === 'fill') {
  const memory = await app.memory();
  const add = async (user: string): Promise<void> => {
    const text = `the car of ${user} is red`;
    await Promise.all([app.call(Say, { who: user, text }), memory.learn({ text }, { user })]);
  };
  for (let at = 0; at < users; at += BATCH) {
    await Promise.all(Array.from({ length: BATCH }, (_, i) => add(`user ${at + i}`)));
  }
} else {
  const recall = await timed(101, async (who) => (await app.call(Say, { who, text: '?' })) === 1);
  const eraseCpu: number[] = [];
  const erase = await timed(5, async (user) => {
    const start = process.cpuUsage();
    const { memories, unreached } = await app.forgetUser(user);
    const used = process.cpuUsage(start);
    eraseCpu.push((used.user + used.system) / 1000);
    return memories === 1 && unreached.length === 0;
  });
  const figures: UserFigures = {
    recall,
    erase,
    eraseCpu,
    megabytes: process.resourceUsage().maxRSS / 1000,
  };
  console.log(JSON.stringify(figures));
}
await app.close();
