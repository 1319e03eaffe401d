// The HTTP API on loopback, before live fleets in this process. Every response is checked against
// its route's schema.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import type { FleetDefinition, OpenFleetOptions } from '../../../src/features/fleet/index.ts';
import { processSurface } from '../../../src/surfaces/cli/index.ts';
import { openAccess, serveApi, type ServeOptions } from '../../../src/surfaces/http/index.ts';
import { createStateDirectory } from '../../../src/platform/index.ts';
import { newHome } from '../../features/fleet/running-fleets.ts';

interface ApiOptions extends Partial<ServeOptions> {
  readonly fleets?: readonly FleetDefinition[];
  /** For opening the fleets, such as the `store` of a cluster. */
  readonly open?: OpenFleetOptions;
  /** Default: an empty directory without git. The state directory is its `.skein`. */
  readonly cwd?: string;
}

interface RequestOptions {
  /**
   * The roles of a person named ada, such as `viewer` or `viewer,approver`. Null sends no
   * credentials. Default: the token.
   */
  readonly as?: string | null;
  readonly headers?: Record<string, string>;
}

export type Api = Awaited<ReturnType<typeof startApi>>;

/**
 * Call it in `beforeAll`, and `close` in `afterAll`, which fails if any request caused an internal
 * error.
 */
export async function startApi({
  fleets = [],
  open,
  cwd = newHome(),
  home = join(cwd, '.skein'),
  ...options
}: ApiOptions = {}) {
  createStateDirectory(home);
  const running = await Promise.all(fleets.map((definition) => definition.open({ home, ...open })));
  const surface = { ...processSurface(), cwd };
  const real = await openAccess({ home, env: {}, host: '127.0.0.1' });
  const access = {
    ...real,
    async identify(http) {
      const roles = /^Bearer as:(.*)$/.exec(http.req.header('authorization') ?? '')?.[1];
      return roles === undefined
        ? real.identify(http)
        : { name: 'ada', roles: roles.split(',').filter(Boolean), how: 'oidc' };
    },
  };
  const errors: unknown[] = [];
  const onError = (error: unknown) => void errors.push(error);
  const served = await serveApi({
    surface,
    home,
    host: '127.0.0.1',
    port: 0,
    access,
    checkResponses: true,
    onError,
    ...options,
  });
  const { origin, url } = served;
  const token = new URL(url).hash.slice('#k='.length);
  const headersOf = ({ as, headers }: RequestOptions) => ({
    ...(as === null ? {} : { authorization: `Bearer ${as === undefined ? token : `as:${as}`}` }),
    ...headers,
  });

  /** `path` is below `/api/v1`. */
  async function request(method: string, path: string, body?: unknown, how: RequestOptions = {}) {
    const json = body === undefined ? {} : { 'content-type': 'application/json' };
    const init = {
      method,
      headers: { ...json, ...headersOf(how) },
      body: body === undefined ? null : JSON.stringify(body),
    };
    const response = await fetch(`${origin}/api/v1${path}`, init);
    const answer = {
      status: response.status,
      headers: response.headers,
      body: await response.json(),
    };
    if (answer.body?.code === 'internal') throw errors.at(-1);
    return answer;
  }

  /** The server-sent events of a stream or a live route. Leaving the loop disconnects. */
  async function* events(path: string, how: RequestOptions = {}) {
    const response = await fetch(`${origin}/api/v1${path}`, {
      headers: { accept: 'text/event-stream', ...headersOf(how) },
    });
    if (response.headers.get('content-type') !== 'text/event-stream') {
      throw new Error(await response.text());
    }
    let rest = '';
    for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
      const blocks = (rest + text).split('\n\n');
      rest = blocks.pop();
      for (const block of blocks) {
        const { event, id, data } = Object.fromEntries(
          block.split('\n').map((line) => line.split(/: (.*)/s, 2)),
        );
        if (data !== undefined) yield { event, id, data: JSON.parse(data) };
      }
    }
  }

  return {
    ...served,
    cwd,
    home,
    token,
    errors,
    fleets: running,
    /** The console's address for a person with these roles. */
    urlAs: (roles: string) => `${origin}/#k=as:${roles}`,
    request,
    events,
    get: (path: string, how?: RequestOptions) => request('GET', path, undefined, how),
    post: (path: string, body?: unknown, how?: RequestOptions) => request('POST', path, body, how),
    async close() {
      await served.close();
      await Promise.all(running.map((one) => one.close()));
      expect(errors).toEqual([]);
    },
  };
}

/** The options with which a fleet that has encrypted fields opens. */
export function withKey() {
  const path = join(newHome(), 'key');
  writeFileSync(path, 'ab'.repeat(32));
  return { security: { keySource: `file:${path}` } };
}
