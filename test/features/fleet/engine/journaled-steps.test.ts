import { basename, join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it } from 'vitest';
import { handlerRequests } from '../../../../src/core/ports/index.ts';
import { agent, defineContract, fleet, Type } from '../../../../src/entry/index.ts';
import { journalRows, readJournal } from '../../../../src/runtime/embedded/index.ts';
import {
  fromHistory,
  SqliteHistory,
} from '../../../../src/runtime/embedded/store/history/history.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const Job = defineContract('job', Type.Object({}));

it('journals the result of a step once, and gives it back to each reader of the journal', async () => {
  const home = temporaryDirectory('steps');
  const results = ['first-result "quoted" \ud800', { value: 'second-result' }];
  const work = agent('work', { inputs: [Job] }, async (_, ctx) => {
    await Promise.all(results.map((result) => ctx.step('ask', () => result)));
  });
  const flow = await fleet({ name: 'shop', agents: [work] }).open({ home });
  const { id } = await flow.send(Job, {});
  await flow.settled();
  await flow.close();
  const { address } = flow.host;
  const path = join(home, 'hosts', basename(address), 'store.db');

  const database = new DatabaseSync(path, { readOnly: true });
  const stored = Buffer.concat(
    [...journalRows(database)].flatMap(({ inputs, writes }) => [inputs, writes]),
  ).toString();
  database.close();
  expect(stored.match(/\w+-result/g)).toEqual(['first-result', 'second-result']);

  const valuesIn = (inputs) =>
    inputs.flatMap(({ input }) => handlerRequests(input)).map(({ value }) => JSON.parse(value));
  const history = new SqliteHistory(path);
  const { inputs } = await fromHistory((done) => history.mentions([id], null, done));
  const { commits } = await fromHistory((done) =>
    history.commits({ from: 0, to: Infinity }, null, done),
  );
  expect(valuesIn(inputs)).toEqual(results);
  expect(valuesIn(commits.flatMap((commit) => commit.inputs))).toEqual(results);

  const [life] = readJournal(path);
  expect(valuesIn(life.commits.flatMap((commit) => commit.inputs))).toEqual(results);
});
