import { expect, it } from 'vitest';
import { Suspicions } from './suspicions.ts';

/** 400 agents in clusters of ten, of four classes. */
const AGENTS = 400;
const by = {
  clusterOf: Uint32Array.from({ length: AGENTS }, (_, agent) => Math.floor(agent / 10)),
  classOf: Uint32Array.from({ length: AGENTS }, (_, agent) => Math.floor(agent / 100)),
  context: new Uint32Array(AGENTS).fill(1),
};
const SAMPLE = Array.from({ length: 40 }, (_, i) => 10 * i + 3);
const CLUSTER = Array.from({ length: 10 }, (_, i) => 10 + i);

/** Questions one after another, each to whom it is for; answers who was found guilty. */
function asked(questions: readonly (readonly [question: string, agents: readonly number[], say: (agent: number) => string])[]) {
  const suspicions = new Suspicions();
  const guilty = questions.flatMap(([question, agents, say], i) =>
    suspicions
      .checkAnswers(question, new Map(agents.map((agent) => [agent, say(agent)])), by, 10_000 * i)
      .map(({ agent }) => agent),
  );
  return { guilty, suspected: suspicions.agents };
}
const lies = (agent: number): string => (agent === 13 ? 'bad' : 'good');

it('who stands alone among all is looked at beside its cluster, and guilty after five questions', () => {
  expect(asked([['a', SAMPLE, lies]])).toEqual({ guilty: [], suspected: [13] });
  const looks = ['b', 'c', 'd', 'e', 'f'].map((question) => [question, CLUSTER, lies] as const);
  expect(asked([['a', SAMPLE, lies], ...looks])).toEqual({ guilty: [13], suspected: [] });
  // Once with its peers, and it begins anew.
  expect(asked([...looks.slice(0, 4), ['g', CLUSTER, () => 'good'], looks[4]!]).guilty).toEqual([]);
});

it('a fact of its own is no lie, however often it is asked for', () => {
  const again = Array.from({ length: 20 }, () => ['is your disk full?', CLUSTER, lies] as const);
  expect(asked(again).guilty).toEqual([]);
  expect(asked([...again, ['a', CLUSTER, () => 'good']]).suspected).toEqual([]);
  // The same question with another true answer is another one.
  const changing = [1, 2, 3, 4, 5].map((day) => ['date?', CLUSTER, (agent: number) => (agent === 13 ? '0' : `${day}`)] as const);
  expect(asked(changing).guilty).toEqual([13]);
});

const everybody = Array.from({ length: AGENTS }, (_, agent) => agent);
it.each<readonly [string, (agent: number, question: number) => string]>([
  ['words that all differ', (agent, question) => `${agent} ${question}`],
  ['halves that disagree', (agent) => `${agent % 2}`],
  ['a class that answers in its own way', (agent) => (agent < 100 ? 'own' : 'other')],
  ['a cluster that was told something', (agent) => (agent < 10 ? 'told' : 'not')],
  ['silence', (agent) => (agent % 40 === 0 ? 'here' : '')],
])('%s accuse nobody', (_, say) => {
  const questions = Array.from({ length: 10 }, (__, question) => {
    const agents = question % 2 === 0 ? SAMPLE : everybody;
    return [`${question}`, agents, (agent: number) => say(agent, question)] as const;
  });
  expect(asked(questions).guilty).toEqual([]);
});

it('who has another context is no liar', () => {
  by.context[13] = 2;
  expect(asked(['a', 'b', 'c', 'd', 'e', 'f'].map((question) => [question, CLUSTER, lies] as const))).toEqual({
    guilty: [],
    suspected: [],
  });
  by.context[13] = 1;
});
