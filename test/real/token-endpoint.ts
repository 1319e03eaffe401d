/**
 * An OAuth token endpoint whose refresh tokens work once, and the subscription logins of real agent
 * programs that use it. The programs have their provider's address built in, so they reach it
 * through `HTTPS_PROXY`: the scripted model's server accepts CONNECT, ends TLS with a certificate
 * made here, and answers every host itself.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { TLSSocket } from 'node:tls';

const HOSTS = [
  'platform.claude.com',
  'console.anthropic.com',
  'api.anthropic.com',
  'auth.openai.com',
  'chatgpt.com',
];
const HOUR_MS = 3_600_000;

export type Account = 'claude' | 'codex' | 'pi' | 'opencode';

/**
 * Both tokens name their account and generation. Codex reads the expiry and the account from a JWT.
 */
function tokens(account: string, generation: number, expiresAt: number) {
  const auth = {
    chatgpt_account_id: 'account',
    chatgpt_user_id: 'user',
    chatgpt_plan_type: 'plus',
  };
  const claims = {
    account,
    generation,
    exp: Math.floor(expiresAt / 1000),
    email: 'test@example.invalid',
    'https://api.openai.com/auth': auth,
  };
  const jwt = [{ alg: 'none' }, claims, 'unsigned']
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.');
  return {
    access: account === 'claude' || account === 'pi' ? `sk-ant-oat01-${jwt}` : jwt,
    refresh: `rt-${account}-${generation}`,
  };
}

/**
 * The login file of a program, relative to HOME, and its content with a token that expires at the
 * given time.
 */
export function loginFile(account: Account, expiresAt = Date.now() - HOUR_MS): [string, string] {
  const { access, refresh } = tokens(account, 0, expiresAt);
  const scopes = ['user:inference', 'user:profile'];
  const [path, content] = (
    {
      claude: [
        '.claude/.credentials.json',
        {
          claudeAiOauth: {
            accessToken: access,
            refreshToken: refresh,
            expiresAt,
            scopes,
            subscriptionType: 'max',
          },
        },
      ],
      codex: [
        '.codex/auth.json',
        {
          auth_mode: 'chatgpt',
          tokens: {
            id_token: access,
            access_token: access,
            refresh_token: refresh,
            account_id: 'account',
          },
          last_refresh: new Date(expiresAt - 240 * HOUR_MS).toISOString(),
        },
      ],
      pi: [
        '.pi/agent/auth.json',
        { anthropic: { type: 'oauth', access, refresh, expires: expiresAt } },
      ],
      opencode: [
        '.local/share/opencode/auth.json',
        { openai: { type: 'oauth', access, refresh, expires: expiresAt, accountId: 'account' } },
      ],
    } as const
  )[account];
  return [path, JSON.stringify(content)];
}

export class TokenEndpoint {
  /** Every redemption, such as `rt-codex-0 ok` or `rt-codex-0 reused`. */
  readonly redemptions: string[] = [];
  /** Awaited after a token was spent and before the new one is sent. */
  beforeAnswer: () => Promise<unknown> = () => Promise.resolve();
  /** Access tokens of older generations are refused, as after a revocation. */
  generationMin = 0;
  readonly #generations = new Map<string, number>();

  /**
   * Makes `server` a proxy for itself, and returns the variables that send a program's HTTPS
   * requests there.
   */
  attach(server: Server, url: string, folder: string): Record<string, string> {
    const [authority, key, certificate] = ['ca.pem', 'key.pem', 'cert.pem'].map((name) =>
      join(folder, name),
    ) as [string, string, string];
    const request = (...args: string[]) =>
      execFileSync('openssl', ['req', '-x509', '-days', '2', ...args], { stdio: 'pipe' });
    request(
      '-newkey',
      'ec',
      '-pkeyopt',
      'ec_paramgen_curve:P-256',
      '-nodes',
      '-keyout',
      key,
      '-subj',
      '/CN=Test CA',
      '-out',
      authority,
    );
    const names = `subjectAltName=${HOSTS.map((host) => `DNS:${host}`).join(',')}`;
    request(
      '-key',
      key,
      '-CA',
      authority,
      '-CAkey',
      key,
      '-subj',
      '/CN=Test',
      '-addext',
      names,
      '-addext',
      'basicConstraints=CA:FALSE',
      '-out',
      certificate,
    );
    const options = { isServer: true, key: readFileSync(key), cert: readFileSync(certificate) };
    server.on('connect', (_, socket) => {
      socket.on('error', () => socket.destroy()).write('HTTP/1.1 200 OK\r\n\r\n');
      server.emit('connection', new TLSSocket(socket, options));
    });
    return {
      HTTPS_PROXY: url,
      NO_PROXY: '127.0.0.1',
      NODE_USE_ENV_PROXY: '1',
      NODE_EXTRA_CA_CERTS: authority,
      SSL_CERT_FILE: authority,
    };
  }

  /**
   * Answers a token request, or a model request whose access token is not valid. Returns false for
   * any other request.
   */
  handle(request: IncomingMessage, response: ServerResponse): boolean {
    const send = (status: number, body: object) =>
      void response
        .writeHead(status, { 'content-type': 'application/json' })
        .end(JSON.stringify(body));
    if (request.url?.endsWith('/oauth/token') === true) {
      void text(request).then(async (body) => send(...(await this.#redeem(body))));
      return true;
    }
    const claims = /^Bearer [\w-]+\.([\w-]+)\./.exec(request.headers.authorization ?? '')?.[1];
    if (claims === undefined) return false;
    const { exp, generation } = JSON.parse(Buffer.from(claims, 'base64url').toString());
    if (exp * 1000 > Date.now() && generation >= this.generationMin) return false;
    send(401, {
      type: 'error',
      error: {
        type: 'authentication_error',
        code: 'token_expired',
        message: 'OAuth token has expired.',
      },
    });
    return true;
  }

  async #redeem(body: string): Promise<[number, object]> {
    const [token = '', account = '', generation] = /rt-(\w+)-(\d+)/.exec(body) ?? [];
    const next = (this.#generations.get(account) ?? 0) + 1;
    const isUnused = Number(generation) === next - 1;
    this.redemptions.push(`${token} ${isUnused ? 'ok' : 'reused'}`);
    if (!isUnused) {
      return account === 'codex'
        ? [
            401,
            {
              error: {
                code: 'refresh_token_reused',
                message: 'The refresh token was already used.',
              },
            },
          ]
        : [400, { error: 'invalid_grant' }];
    }
    this.#generations.set(account, next);
    await this.beforeAnswer();
    const { access, refresh } = tokens(account, next, Date.now() + 8 * HOUR_MS);
    return [
      200,
      {
        access_token: access,
        id_token: access,
        refresh_token: refresh,
        expires_in: 8 * 3600,
        token_type: 'Bearer',
        scope: 'user:inference user:profile',
      },
    ];
  }
}
