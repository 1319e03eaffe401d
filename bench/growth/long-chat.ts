/**
 * `long-chat.ts HOME`, with `--expose-gc`: one long chat through `chatHandler`, and then many short
 * ones. The model answers at once. Prints the figures at a tenth and at the end of each as JSON.
 */
import { randomUUID } from 'node:crypto';
import { chatAgent, chatHandler } from 'skein/ai-sdk';
import { fleet } from 'skein/fleet';
import { scriptedModel } from '../chat/model.ts';

export type ChatFigures = Record<
  'turnMs' | 'pageMs' | 'liveMb' | 'rssMb' | 'otherLiveMb',
  number[]
>;

const TURNS = 500;
const CHATS = 1_000;
const WARM_UP_CHATS = 100;
const TIMED_TURNS = 40;
const ROUNDS = 3;

const support = chatAgent('support', { model: scriptedModel() });
const app = await fleet({ name: 'growth', agents: [support] }).open({ home: process.argv[2]! });
const handler = chatHandler(app, support, { user: ({ headers }) => headers.get('x-user') });

/** Returns the CPU time of a request in the user's chat. */
async function request(
  user: string,
  path: string,
  body: object | null,
  expected: string,
): Promise<number> {
  const headers = { 'x-user': user, 'content-type': 'application/json' };
  const init =
    body === null ? { headers } : { headers, method: 'POST', body: JSON.stringify(body) };
  const began = process.cpuUsage();
  const text = await (await handler(new Request(`http://localhost/api/chat${path}`, init))).text();
  const used = process.cpuUsage(began);
  if (!text.includes(expected)) throw new Error(`an answer lacks ${expected}: ${text.slice(-300)}`);
  return (used.user + used.system) / 1000;
}

function turn(user: string): Promise<number> {
  const parts = [{ type: 'text', text: '60 tokens, '.padEnd(200, 'of some ordinary words ') }];
  return request(
    user,
    '',
    { id: 'main', message: { id: randomUUID(), role: 'user', parts } },
    'text-delta',
  );
}

function liveMb(): number {
  globalThis.gc!();
  const { heapUsed, external } = process.memoryUsage();
  return (heapUsed + external) / 1e6;
}

let chats = 0;
for (; chats < WARM_UP_CHATS; chats++) await turn(`user ${chats}`);
const fewChatsMb = liveMb();

const turnTimes: number[] = [];
async function growTo(turns: number): Promise<Omit<ChatFigures, 'otherLiveMb'>> {
  while (turnTimes.length < turns) turnTimes.push(await turn('long'));
  const rssMb = [process.resourceUsage().maxRSS / 1000];
  const figures = {
    turnMs: turnTimes.slice(-TIMED_TURNS),
    rssMb,
    liveMb: [liveMb()],
    pageMs: [] as number[],
  };
  for (let round = 0; round < ROUNDS; round++) {
    figures.pageMs.push(await request('long', '/main/messages', null, 'assistant'));
  }
  return figures;
}
const small = await growTo(TURNS / 10);
const large = await growTo(TURNS);

for (; chats < CHATS; chats++) await turn(`user ${chats}`);
const result: ChatFigures[] = [
  { ...small, otherLiveMb: [fewChatsMb] },
  { ...large, otherLiveMb: [liveMb()] },
];
await app.close();
process.stdout.write(JSON.stringify(result));
