/**
 * Authentication and authorization for the HTTP server: identifies the person behind each request
 * from a bearer token or an OpenID Connect session, and checks their role and passkey.
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { userInfo } from 'node:os';
import type { Hono } from 'hono';
import { InvalidOptionError } from '../../../core/kernel/index.ts';
import { type GuardOptions, isLoopback } from '../../../platform/index.ts';
import { hasToken } from '../../shared/token.ts';
import { ApiError } from '../errors.ts';
import { hasRole, type Person, recordedName, type Role, ROLES } from '../person.ts';
import type { Http, HttpEnv } from '../request.ts';
import { newToken, programToken } from '../token-file.ts';
import { userTokenOf } from '../user-tokens/requests.ts';
import { type AccessSettings, NO_SETTINGS, readAccessFile } from './access-file.ts';
import { openPasskeys } from './passkeys.ts';
import { CALLBACK, openSignIn } from './sign-in.ts';
import { readTransport, type Transport, type TransportOptions } from './transport.ts';

const NEEDS_TLS =
  'pass --public-url, with --https-cert and --https-key unless a TLS proxy is in front';

interface AccessOptions extends TransportOptions {
  readonly home: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The address that the server listens on. */
  readonly host: string;
  /** Whether the holder of the page's token can be the local owner (`Person.isLocalOwner`). */
  readonly hasLocalOwner?: boolean;
  /**
   * The path of the YAML file that configures the identity provider, roles, tokens and passkeys.
   */
  readonly file?: string | null;
  /** Receives warnings and the codes for registering passkeys. */
  readonly log?: (line: string) => void;
}

export interface Access {
  /**
   * Options for the layer in front of all routes, which handles TLS, checks the Host header and
   * limits request rates.
   */
  readonly guard: Transport & Pick<GuardOptions, 'isAuthenticated' | 'credentialOf'>;
  /** The origins whose pages may make requests with a user token. */
  readonly origins: readonly string[];
  /** Refuses requests from other machines in plain HTTP. It runs before all routes. */
  checkTransport(http: Http): void;
  /** Adds the routes for signing in. */
  install(app: Hono<HttpEnv>): void;
  /**
   * The person behind a request, or null without valid credentials. It is called again periodically
   * while a stream is open.
   */
  identify(http: Http): Promise<Person | null>;
  /** Throws if the person may not make this request. */
  authorize(person: Person, role: Role, http: Http): Promise<void>;
  /** The address to open in a browser. Without OIDC it contains a secret. */
  url(origin: string): string;
}

/** Sets up authentication from the options. Throws a `SkeinError` for a wrong setting. */
export async function openAccess(options: AccessOptions): Promise<Access> {
  const { home, env, host, file = null, log = () => {} } = options;
  const transport = readTransport(options, log);
  const { publicUrl, basePath } = transport;
  const settings = file === null ? NO_SETTINGS : await readAccessFile(file, env);
  if (settings.oidc !== null && publicUrl === null) {
    throw new InvalidOptionError(
      'oidc needs --public-url, to which the provider returns after a sign-in',
    );
  }
  if (
    settings.requirePasskey &&
    publicUrl !== null &&
    isIP(new URL(publicUrl).hostname.replaceAll(/[[\]]/g, '')) !== 0
  ) {
    throw new InvalidOptionError(
      'require-passkey needs a host name in --public-url: browsers refuse passkeys for an IP address',
    );
  }
  // A fleet listens on other addresses for the sake of its probes, but a console has no such
  // reason.
  if (options.hasLocalOwner === true && publicUrl === null && !isLoopback(host)) {
    log(`other machines cannot use the console or the API in plain HTTP: ${NEEDS_TLS}`);
  }
  // Without OIDC, the browser authenticates with a random token that is part of the console's URL.
  const pageToken = settings.oidc === null ? newToken() : null;
  const ownerToken =
    options.hasLocalOwner === true && publicUrl === null && isLoopback(host) ? pageToken : null;
  const holders = tokenHolders(
    settings,
    [pageToken, programToken(home, env)],
    publicUrl === null ? loginName() : 'token:api',
  );
  const passkeys = settings.requirePasskey ? await openPasskeys(home, publicUrl, log) : null;
  const signIn =
    settings.oidc === null ? null : await openSignIn(settings.oidc, publicUrl!, basePath, log);

  // A request with an `Authorization` header is identified by its token alone, and any other by its
  // session cookie.
  const authenticate = (request: IncomingMessage): Person | null =>
    (request.headers.authorization === undefined
      ? signIn?.findSession(request)?.person
      : holders.find(({ token }) => hasToken(request.headers, token))?.person) ?? null;

  return {
    guard: {
      ...transport,
      isAuthenticated: (request) => authenticate(request) !== null,
      // User tokens cannot be guessed. If they counted as sign-ins, a few expired ones would lock
      // out everybody at that address.
      credentialOf: (request) =>
        request.url?.startsWith(CALLBACK)
          ? request.url
          : userTokenOf(request) === null
            ? request.headers.authorization
            : undefined,
    },
    origins: settings.origins,
    checkTransport(http) {
      if (publicUrl !== null || isLoopback(http.env.incoming.socket.remoteAddress ?? '')) return;
      throw new ApiError(
        403,
        'remote-access',
        'this server does not answer other machines in plain HTTP',
        { next: NEEDS_TLS },
      );
    },
    install(app) {
      app.get('/auth/methods', (http) =>
        http.json({ oidc: signIn !== null, passkeys: passkeys !== null }),
      );
      signIn?.install(app);
      passkeys?.install(app, (http) => {
        const person = authenticate(http.env.incoming);
        if (person === null) {
          throw new ApiError(
            401,
            'unauthenticated',
            'the credentials are missing, invalid or expired',
          );
        }
        return requireRole(person, 'approver');
      });
    },
    async identify({ env: { incoming, outgoing } }) {
      // Add a GET response to its session's open responses, so that it is aborted when the session
      // ends. Other requests are left to finish, so that their callers learn the outcome.
      const openResponses =
        incoming.method === 'GET' && !outgoing.closed
          ? signIn?.findSession(incoming)?.responses
          : undefined;
      if (openResponses?.has(outgoing) === false) {
        openResponses.add(outgoing.once('close', () => openResponses.delete(outgoing)));
      }
      const person = authenticate(incoming);
      const isLocalOwner =
        ownerToken !== null && hasToken(incoming.headers, ownerToken) && !isProxied(incoming);
      return person !== null && isLocalOwner ? { ...person, isLocalOwner } : person;
    },
    async authorize(person, role, http) {
      requireRole(person, role);
      if (role === 'approver' && http.req.method !== 'GET') await passkeys?.confirm(person, http);
    },
    url(origin) {
      const base =
        publicUrl ??
        (passkeys === null ? origin : `http://localhost:${new URL(origin).port || 80}`);
      return pageToken === null ? `${base}${basePath}/` : `${base}${basePath}/#k=${pageToken}`;
    },
  };
}

/**
 * Whether a request shows that a proxy passed it on: by a header of the proxy's own, or by the port
 * that the client used.
 */
function isProxied({ headers, socket }: IncomingMessage): boolean {
  const hasProxyHeader = Object.keys(headers).some((name) =>
    /^(?:forwarded|via|x-real-ip|x-forwarded-.*)$/.test(name),
  );
  return (
    hasProxyHeader || Number(/:(\d+)$/.exec(headers.host ?? '')?.[1] ?? 80) !== socket.localPort
  );
}

function requireRole(person: Person, role: Role): Person {
  if (hasRole(person, role)) return person;
  throw new ApiError(403, 'forbidden', `this request needs the role ${role}`);
}

/**
 * Pairs every accepted token with the person that it authenticates. `own` are the server's own
 * tokens, which have all roles and act under `ownName`. Throws if two names share a token.
 */
function tokenHolders(
  { tokens }: AccessSettings,
  own: readonly (string | null)[],
  ownName: string,
): { readonly token: string; readonly person: Person }[] {
  const all = [
    ...own.flatMap((token) => (token === null ? [] : [{ token, name: ownName, roles: ROLES }])),
    ...tokens.map((entry) => ({ ...entry, name: `token:${entry.name}` })),
  ];
  return all.map(({ token, name, roles }) => {
    const first = all.find((other) => other.token === token)!;
    if (first.name !== name) {
      throw new InvalidOptionError(
        `${first.name} and ${name} have the same token; each needs its own`,
      );
    }
    return { token, person: { name, roles, how: 'token' } };
  });
}

/** The name of the operating system's user, in the form that the ledger records. */
function loginName(): string {
  try {
    return recordedName(userInfo().username);
  } catch {
    return 'token:api'; // a container's user may have no name
  }
}
