// What holds for every route of the table.
import { Validator } from '@seriousme/openapi-schema-validator';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ROUTES } from '../../../src/surfaces/http/routes/index.ts';
import { type Api, startApi } from './fixture.ts';

const TOO_WEAK = {
  viewer: [''],
  operator: ['', 'viewer', 'viewer,approver'],
  approver: ['', 'viewer', 'viewer,operator'],
};
const GUARDED = ROUTES.filter(({ role }) => role !== 'anyone');
let api: Api;
beforeAll(async () => void (api = await startApi()));
afterAll(() => api.close());

test('only callbacks need no credentials', () => {
  expect(ROUTES.filter(({ role }) => role === 'anyone').map(({ id }) => id)).toEqual([
    'completeCallback',
  ]);
});

test.each(GUARDED)(
  '$method $path refuses missing credentials, a wrong token and each role that is too weak',
  async (route) => {
    const ask = (how) =>
      api.request(route.method, route.path.replaceAll(/:\w+/g, '1'), undefined, how);
    for (const how of [{ as: null }, { headers: { authorization: `Bearer ${api.token}x` } }]) {
      const { status, headers, body } = await ask(how);
      expect(status).toBe(401);
      expect(body.status).toBe(401);
      expect(headers.get('content-type')).toBe('application/problem+json');
    }
    for (const as of TOO_WEAK[route.role]) expect((await ask({ as })).status, as).toBe(403);
  },
);

test('a viewer can change nothing', () => {
  expect(
    ROUTES.filter(({ method, role }) => method !== 'GET' && role === 'viewer').map(({ id }) => id),
  ).toEqual([]);
});

test('the OpenAPI document is valid, and has every route once, with all its path parameters', async () => {
  const document = await (await fetch(`${api.origin}/openapi.json`)).json();
  const validator = new Validator();
  expect(await validator.validate(structuredClone(document))).toEqual({ valid: true });
  expect(validator.version).toBe('3.1');
  expect(new Set(ROUTES.map(({ id }) => id)).size).toBe(ROUTES.length);
  for (const { id, method, path, role } of ROUTES) {
    const operation =
      document.paths[`/api/v1${path.replaceAll(/:(\w+)/g, '{$1}')}`][method.toLowerCase()];
    expect(operation.operationId).toBe(id);
    expect(operation.security.filter((one) => !('userToken' in one))).toEqual(
      role === 'anyone' ? [] : [{ bearer: [role] }],
    );
    const inPath = operation.parameters
      .filter((one) => one.in === 'path')
      .map(({ name }) => `:${name}`);
    expect(inPath.toSorted(), id).toEqual((path.match(/:\w+/g) ?? []).toSorted());
  }
});
