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
function runQuestions(
  questions: readonly (readonly [question: string, agents: readonly number[], say: (agent: number) => string])[],
) {
  const suspicions = new Suspicions();
  const guilty = questions.flatMap(([question, agents, say], i) =>
    suspicions
      .checkAnswers(question, new Map(agents.map((agent) => [agent, say(agent)])), by, 10_000 * i)
      .map(({ agent }) => agent),
  );
  return { guilty, suspected: suspicions.agents };
}
const oneWrongAnswer = (agent: number): string => (agent === 13 ? 'bad' : 'good');

it('suspects an agent with an outlying answer, and marks it faulty after five disagreements with its cluster', () => {
  expect(runQuestions([['a', SAMPLE, oneWrongAnswer]])).toEqual({ guilty: [], suspected: [13] });
  const looks = ['b', 'c', 'd', 'e', 'f'].map((question) => [question, CLUSTER, oneWrongAnswer] as const);
  expect(runQuestions([['a', SAMPLE, oneWrongAnswer], ...looks])).toEqual({ guilty: [13], suspected: [] });
  // Once with its peers, and it begins anew.
  expect(runQuestions([...looks.slice(0, 4), ['g', CLUSTER, () => 'good'], looks[4]!]).guilty).toEqual([]);
});

it('does not mark an agent faulty for repeating its own answer to the same question', () => {
  const again = Array.from({ length: 20 }, () => ['is your disk full?', CLUSTER, oneWrongAnswer] as const);
  expect(runQuestions(again).guilty).toEqual([]);
  expect(runQuestions([...again, ['a', CLUSTER, () => 'good']]).suspected).toEqual([]);
  // The same question with another true answer is another one.
  const changing = [1, 2, 3, 4, 5].map((day) => ['date?', CLUSTER, (agent: number) => (agent === 13 ? '0' : `${day}`)] as const);
  expect(runQuestions(changing).guilty).toEqual([13]);
});

const everybody = Array.from({ length: AGENTS }, (_, agent) => agent);
it.each<readonly [string, (agent: number, question: number) => string]>([
  ['answers that all differ', (agent, question) => `${agent} ${question}`],
  ['halves that disagree', (agent) => `${agent % 2}`],
  ['a class that answers in its own way', (agent) => (agent < 100 ? 'own' : 'other')],
  ['a cluster with extra information', (agent) => (agent < 10 ? 'told' : 'not')],
  ['silence', (agent) => (agent % 40 === 0 ? 'here' : '')],
])('marks no agent as faulty for %s', (_, say) => {
  const questions = Array.from({ length: 10 }, (__, question) => {
    const agents = question % 2 === 0 ? SAMPLE : everybody;
    return [`${question}`, agents, (agent: number) => say(agent, question)] as const;
  });
  expect(runQuestions(questions).guilty).toEqual([]);
});

it('does not suspect an agent for deviating answers if it has received different broadcasts than its cluster', () => {
  by.context[13] = 2;
  expect(runQuestions(['a', 'b', 'c', 'd', 'e', 'f'].map((question) => [question, CLUSTER, oneWrongAnswer] as const))).toEqual({
    guilty: [],
    suspected: [],
  });
  by.context[13] = 1;
});
