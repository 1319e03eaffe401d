/** The files of an application that uses the installed package from servers, a bundle and jest. */

const FLEET = `const Ask = defineContract('ask', Type.Object({}));
const app = fleet({ name: 'app', agents: [agent('a', { offers: [Ask] }, async (_, ctx) => {
  const { at } = await ctx.step('read', async () => ({ at: new Date(ctx.now + 5) }));
  await ctx.sleep(new Date(at));
  await ctx.learn('a fact');
  return 'hello';
})] });`;

export const FRAMEWORK_FILES: Readonly<Record<string, string>> = {
  'package.json': '{}',
  'tsconfig.json': '{}',
  'server.mjs': `import { once } from 'node:events';
import { serve } from '@hono/node-server';
import express from 'express';
import { Hono } from 'hono';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
${FLEET}
const get = async (server) => {
  await once(server, 'listening');
  return (await fetch('http://127.0.0.1:' + server.address().port)).text().finally(() => server.close());
};
app.open({ home: '.skein' }).then(async (running) => {
  const hono = new Hono().get('/', async (c) => c.text(await running.call(Ask, {})));
  const other = express().get('/', async (_, response) => response.send(await running.call(Ask, {})));
  const first = await get(serve({ fetch: hono.fetch, port: 0, hostname: '127.0.0.1' }));
  console.log('hono: ' + first + ', express: ' + (await get(other.listen(0, '127.0.0.1'))));
  await running.close();
});`,
  'agents.mjs': `import { Agent, setDefaultModelProvider, setTracingDisabled, Usage } from '@openai/agents';
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { durableRun } from 'skein/openai-agents';
const output = [{ type: 'message', role: 'assistant', status: 'completed', content: [{ type: 'output_text', text: 'from the default provider' }] }];
const model = {
  getResponse: async () => ({ usage: new Usage(), output }),
  async *getStreamedResponse() {
    yield { type: 'response_done', response: { id: 'r', usage: new Usage(), output } };
  },
};
setTracingDisabled(true);
setDefaultModelProvider({ getModel: () => model });
const Ask = defineContract('ask', Type.Object({}));
const chat = agent('a', { offers: [Ask], maxAttempts: 1 }, async (_, ctx) => (await durableRun(ctx, new Agent({ name: 'a' }), 'hi')).finalOutput);
fleet({ name: 'app', agents: [chat] }).open({ home: '.skein' }).then(async (running) => {
  console.log(await running.call(Ask, {}));
  await running.close();
});`,
  'fleet.test.js': `const { agent, defineContract, fleet, InvalidDataError, Type } = require('skein/fleet');
const { simulateFleet } = require('skein/testing');
${FLEET}
test('opened', async () => {
  process.env.SKEIN_HOME = __dirname + '/state';
  const running = await app.open();
  expect([running.home, await running.call(Ask, {})]).toEqual([process.env.SKEIN_HOME, 'hello']);
  await expect(running.call(Ask, 1)).rejects.toThrow(InvalidDataError);
  await running.close();
}, 120000);
test('simulated', () => simulateFleet(app, { startAt: new Date(1e12) }, async (simulated) => {
  expect(await simulated.call(Ask, {})).toBe('hello');
}), 120000);`,
  'legacy.cjs': 'exports.cache = typeof require.cache;',
  'fleet.tsx': `/** @jsx tagOf */
import { agent, defineContract, fleet, Type } from 'skein/fleet';
import { cache } from './legacy.cjs';
enum Colour { green }
const tagOf = (tag: string) => tag;
const agents = [agent('a', { offers: [defineContract('ask', Type.Object({}))] }, () => null)];
export default fleet({ name: [<b />, Colour[0], cache].join('-'), agents });`,
};
