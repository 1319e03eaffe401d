/** Decides which requests the server answers, and gives each a person. */
import { userInfo } from 'node:os';
import type { Hono } from 'hono';
import { hasToken } from '../shared/token.ts';
import { ApiError } from './errors.ts';
import type { Http, HttpEnv } from './request.ts';
import { hasRole, type Person, type Role, ROLES } from './person.ts';
import { newToken, programToken } from './token-file.ts';

export interface AccessOptions {
  readonly home: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The address that the server listens on. */
  readonly host: string;
  /** Whether other machines are answered in plain HTTP. `skein up` listens widely for its probes alone. */
  readonly plainRemote: boolean;
}

export interface Access {
  /** Adds the middleware and the routes that come before all others. */
  install(app: Hono<HttpEnv>): void;
  /** Null without valid credentials. Called again from time to time while a stream is open. */
  identify(http: Http): Promise<Person | null>;
  /** Throws if the person may not make this request. */
  authorize(person: Person, role: Role, http: Http): Promise<void>;
  /** The address to open in a browser. It contains a secret. */
  url(origin: string): string;
}

export async function openAccess({ home, env, host, plainRemote }: AccessOptions): Promise<Access> {
  const pageToken = newToken();
  const tokens = [pageToken, programToken(home, env)].filter((token) => token !== null);
  const names = new Set([host.includes(':') ? `[${host}]` : host, 'localhost', '127.0.0.1', '[::1]']);
  const owner: Person = { name: userName(), roles: ROLES, how: 'token' };
  return {
    install: (app) =>
      void app.use((http, next) => {
        const { socket, headers } = http.env.incoming;
        if (!plainRemote && !/^(?:(?:::ffff:)?127\.|::1$)/.test(socket.remoteAddress ?? ''))
          throw new ApiError(403, 'remote-access', 'other machines can reach only /metrics, /healthz and /readyz here');
        // A site whose DNS name was pointed at this address sends its own name.
        if (!names.has((headers.host ?? '').replace(/:\d+$/, '')))
          throw new ApiError(421, 'unknown-host', 'the Host header must be 127.0.0.1 or localhost');
        return next();
      }),
    identify: async (http) => (tokens.some((token) => hasToken(http.env.incoming.headers, token)) ? owner : null),
    async authorize(person, role) {
      if (!hasRole(person, role)) throw new ApiError(403, 'forbidden', `this request needs the role ${role}`);
    },
    url: (origin) => `${origin}/#k=${pageToken}`,
  };
}

function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return 'token'; // a container's user may have no name
  }
}
