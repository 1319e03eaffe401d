// A client that openapi-typescript and openapi-fetch make from a server's /openapi.json.
import { execFile } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import {
  generateClientTypes,
  generateHttpTypes,
  HTTP_TYPES_FILE,
} from '../../../tools/reference/http-types.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';
import { startApi } from './fixture.ts';

const ROOT = join(import.meta.dirname, '../../..');
const CLIENT = `import createClient from 'openapi-fetch';
import type { components, paths } from './api.mts';

const client = createClient<paths>({ baseUrl: process.argv[2], headers: { authorization: 'Bearer ' + process.argv[3] } });
const sent = await client.POST('/api/v1/fleets/{fleet}/messages', { params: { path: { fleet: 'shop' } }, body: { contract: 'ping', data: {} } });
await client.POST('/api/v1/halts', { body: { reason: 'a drill' } });
const fleets = await client.GET('/api/v1/fleets');
const halts: components['schemas']['Halt'][] | undefined = (await client.GET('/api/v1/halts')).data?.items;
const missing = await client.GET('/api/v1/fleets/{fleet}', { params: { path: { fleet: 'other' } } });
// @ts-expect-error a fleet has no such field
fleets.data?.items[0].colour;
console.log(JSON.stringify([typeof sent.data?.id, fleets.data?.items[0].name, halts?.[0].reason, missing.error?.status]));

type Body<Operation> = Operation extends { responses: { 200: { content: infer Content } } }
  ? 'application/json' extends keyof Content ? Content[keyof Content] : never
  : never;
type Untyped = { [Path in keyof paths]: string extends Body<paths[Path]['get']> ? Path : never }[keyof paths];
export const untyped: Record<Untyped, never> = {};
`;

test('a generated client compiles without a cast, and works against the server', async () => {
  const Ping = defineContract('ping', Type.Object({}));
  const api = await startApi({
    fleets: [fleet({ name: 'shop', agents: [agent('a', { inputs: [Ping] }, () => {})] })],
  });
  onTestFinished(() => api.close());
  const cwd = newHome();
  symlinkSync(join(ROOT, 'node_modules'), join(cwd, 'node_modules'));
  writeFileSync(
    join(cwd, 'api.mts'),
    await generateClientTypes(await (await fetch(`${api.origin}/openapi.json`)).json()),
  );
  writeFileSync(join(cwd, 'client.mts'), CLIENT);
  const node = (...args: string[]) =>
    promisify(execFile)(process.execPath, args, { cwd }).then(
      ({ stdout }) => stdout,
      (error) => error.message + error.stdout,
    );
  const flags =
    '--strict --noEmit --skipLibCheck --module nodenext --types node --allowImportingTsExtensions'.split(
      ' ',
    );
  expect(await node('node_modules/typescript/bin/tsc', ...flags, 'client.mts')).toBe('');
  expect(await node('client.mts', api.origin, api.token)).toBe('["string","shop","a drill",404]\n');
});

test("the console's types are those of the routes", async () => {
  expect(readFileSync(join(ROOT, HTTP_TYPES_FILE), 'utf8'), 'run: npm run generate').toBe(
    await generateHttpTypes(),
  );
});
