/**
 * A supervisor with eight sub-agents, and a budget for each user. As a program, it sends three
 * turns for each of 20 users.
 */
import { agentTool, chatAgent } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { listedModel } from './metered-fleet.ts';

export const LIMIT_USD = 1.5;
export const USERS = Array.from({ length: 20 }, (_, number) => `user-${number}`);
export const TOPICS = Array.from({ length: 8 }, (_, number) => `topic-${number}`);

export function defineSupervised(url) {
  const settings = {
    model: listedModel(url),
    instructions: 'the '.repeat(2_000),
    maxOutputTokens: 4_000,
  };
  const experts = TOPICS.map((topic) => chatAgent(topic, settings));
  const tools = Object.fromEntries(
    TOPICS.map((topic, i) => [topic, agentTool(experts[i], { description: topic })]),
  );
  const support = chatAgent(
    'support',
    { ...settings, tools },
    { perKey: { budget: { usd: LIMIT_USD } } },
  );
  return { support, desk: fleet({ name: 'desk', agents: [support, ...experts] }) };
}

if (process.argv[1] === import.meta.filename) {
  const [url, openOptions] = JSON.parse(process.argv[2]);
  const { desk, support } = defineSupervised(url);
  const app = await desk.open(openOptions);
  for (const id of ['first', 'second', 'third']) {
    await Promise.all(
      USERS.map((user) =>
        app.forUser(user).send(support.contract, { chat: 'c', text: user }, { id }),
      ),
    );
  }
  console.log('sent');
}
