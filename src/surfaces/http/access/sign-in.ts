/** The browser's side of OpenID Connect: the routes under `/auth`, and the session cookie. */
import type { IncomingMessage } from 'node:http';
import type { Hono } from 'hono';
import { html } from 'hono/html';
import type { ContentfulStatusCode } from 'hono/utils/http-status';
import { ApiError } from '../errors.ts';
import type { Http, HttpEnv } from '../request.ts';
import { newToken } from '../token-file.ts';
import type { OidcSettings } from './access-file.ts';
import { openProvider } from './provider.ts';
import { type LoginSession, LoginSessions } from './sessions.ts';

export const CALLBACK = '/auth/callback';
const SESSION_COOKIE = 'skein-session';
/** The cookie with the random value that identifies a sign-in in progress. */
const ATTEMPT_COOKIE = 'skein-sign-in';
const ATTEMPT_MS = 600_000;

export interface SignIn {
  install(app: Hono<HttpEnv>): void;
  findSession(request: IncomingMessage): LoginSession | null;
}

export async function openSignIn(
  settings: OidcSettings,
  origin: string,
  basePath: string,
  log: (line: string) => void,
): Promise<SignIn> {
  const provider = await openProvider(settings, origin + basePath + CALLBACK, log);
  // With `__Host-`, no other host of the same domain can set a cookie. But that prefix demands
  // `Path=/`, which under a base path would send the session to every other application of the
  // host.
  const prefix = basePath === '' ? '__Host-' : '__Secure-';
  const readCookie = ({ headers }: IncomingMessage, name: string): string =>
    new RegExp(`(?:^|; *)${prefix}${name}=([\\w-]+)`).exec(headers.cookie ?? '')?.[1] ?? '';
  const setCookie = (http: Http, name: string, value: string, ms: number): void => {
    // The attempt cookie is `Lax`, because it must arrive with the redirect from the provider,
    // which is another site.
    const sameSite = name === ATTEMPT_COOKIE ? 'Lax' : 'Strict';
    const attributes = `Max-Age=${Math.ceil(ms / 1000)}; Path=${basePath}/; HttpOnly; Secure; SameSite=${sameSite}`;
    http.header('Set-Cookie', `${prefix}${name}=${value}; ${attributes}`, { append: true });
  };
  const sessions = new LoginSessions();
  // Reads the session id from the cookie, or returns '' if the request may not use it. This
  // protects against CSRF. `SameSite` alone is not enough, because a browser also sends the cookie
  // from other ports and hosts of the same site. So a request other than GET or HEAD may use the
  // session only if it comes from the console's origin.
  const sessionId = (request: IncomingMessage): string =>
    request.method === 'GET' || request.method === 'HEAD' || request.headers.origin === origin
      ? readCookie(request, SESSION_COOKIE)
      : '';

  async function begin(http: Http): Promise<Response> {
    const attempt = newToken();
    const url = await provider.authorizationUrl(attempt);
    setCookie(http, ATTEMPT_COOKIE, attempt, ATTEMPT_MS);
    return http.redirect(url, 303);
  }

  async function finish(http: Http): Promise<Response> {
    const { incoming } = http.env;
    const person = await provider.finish(
      readCookie(incoming, ATTEMPT_COOKIE),
      new URL(http.req.url).search,
    );
    setCookie(http, ATTEMPT_COOKIE, '', 0);
    sessions.end(sessionId(incoming));
    if (person.roles.length === 0) {
      log(`${person.name} signed in, but has no role`);
      throw new ApiError(
        403,
        'forbidden',
        `${person.name} has no role here. Ask the person who runs this server for one.`,
      );
    }
    setCookie(http, SESSION_COOKIE, sessions.begin(person, settings.sessionMs), settings.sessionMs);
    return http.redirect(`${basePath}/`, 303);
  }

  return {
    findSession: (request) => sessions.find(sessionId(request)),
    install(app) {
      app.get('/auth/login', (http) =>
        begin(http).catch((error: unknown) => failurePage(http, error)),
      );
      app.get(CALLBACK, (http) => finish(http).catch((error: unknown) => failurePage(http, error)));
      app.post('/auth/logout', (http) => {
        if (http.req.header('origin') !== origin) {
          throw new ApiError(403, 'forbidden', `sign out from ${origin}`);
        }
        sessions.end(sessionId(http.env.incoming));
        setCookie(http, SESSION_COOKIE, '', 0);
        return http.json({});
      });
    },
  };
}

function failurePage(http: Http, error: unknown): Response | Promise<Response> {
  if (!(error instanceof ApiError)) throw error;
  // prettier-ignore
  const page = html`<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<title>Sign-in failed · Skein</title><link rel="stylesheet" href="../console.css">
<main class="gate"><h1>Sign-in failed</h1><p>${error.problem.detail}</p><p><a class="button primary" href="login">Try again</a></p></main></html>`;
  return http.html(page, error.problem.status as ContentfulStatusCode);
}
