/**
 * Authenticates as a GitHub App. A JSON Web Token (JWT) that is signed with the app's private key
 * finds the app's installation and creates an installation token, which lasts an hour and is
 * limited to the one repository.
 */
import { createPrivateKey, type KeyObject, sign } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { ForgeError } from '../../../core/ports/forge-error.ts';
import { Connection, type Reply } from './connection.ts';

export const APP_ID = 'SKEIN_GITHUB_APP_ID';
export const APP_KEY_FILE = 'SKEIN_GITHUB_APP_KEY_FILE';

/**
 * A token is replaced this long before it expires, so that a git process which has just received it
 * has time to finish.
 */
const RENEWAL_MARGIN_MS = 15 * 60_000;
/**
 * GitHub rejects a JWT that was issued in the future or expires in more than ten minutes. Both
 * claims leave a minute of slack.
 */
const CLOCK_SLACK_SECONDS = 60;
const JWT_SECONDS = 540;
/** Fills a token's place until there is one. It is never sent. */
const NO_TOKEN = '[token]';

export interface AppSettings {
  /** The app's id or its client id. */
  readonly id: string;
  /** Read for each JWT, so that the key can be rotated without a restart. */
  readonly keyFile: string;
  /** The address of the REST API. */
  readonly root: string;
  readonly repository: string;
}

export interface Installation {
  /** The app's account, `NAME[bot]`. */
  readonly account: string;
  /** The level of each permission, such as `{ contents: 'write' }`. */
  readonly permissions: Readonly<Record<string, string>>;
}

/** A connection that creates and renews its own token. */
export class AppConnection extends Connection {
  /** Known once `authenticate` or a request has succeeded. */
  installation: Installation | undefined;
  readonly #settings: AppSettings;
  readonly #token: { value: string };
  readonly #jwt = { variable: APP_KEY_FILE, value: NO_TOKEN };
  readonly #asApp: Connection;
  #renewAtMs = 0;
  #renewal: Promise<void> | undefined;

  /** Throws `ForgeError` if the key file is unusable. */
  constructor(name: string, settings: AppSettings) {
    const token = { variable: APP_KEY_FILE, value: NO_TOKEN };
    super(name, token, (value) => `token ${value}`);
    this.#settings = settings;
    this.#token = token;
    this.#asApp = new Connection(name, this.#jwt, (value) => `Bearer ${value}`);
    readKey(settings.keyFile);
  }

  /** Makes sure that `token()` is valid for a while. Concurrent callers share one renewal. */
  async authenticate(): Promise<void> {
    if (Date.now() < this.#renewAtMs) return;
    await (this.#renewal ??= this.#renew().finally(() => (this.#renewal = undefined)));
  }

  override async send(url: string, init?: RequestInit): Promise<Reply> {
    await this.authenticate();
    try {
      return await super.send(url, init);
    } catch (error) {
      if (!isRejectedToken(error)) throw error;
      // The token was revoked. GitHub has not executed the request, so it is safe to repeat.
      this.#renewAtMs = 0;
      await this.authenticate();
      return super.send(url, init);
    }
  }

  async #renew(): Promise<void> {
    const { repository } = this.#settings;
    const found = await this.#request(
      `/repos/${repository}/installation`,
      {},
      `install the app on ${repository}`,
    );
    const { id, app_slug: slug } = found as { id: number; app_slug: string };
    const create = {
      method: 'POST',
      body: JSON.stringify({ repositories: [repository.split('/')[1]] }),
    };
    const created = await this.#request(
      `/app/installations/${id}/access_tokens`,
      create,
      'check the installation of the app',
    );
    const {
      token,
      expires_at: expiry,
      permissions = {},
    } = created as { token: string; expires_at: string; permissions?: {} };
    this.#token.value = token;
    this.installation = { account: `${slug.toLowerCase()}[bot]`, permissions };
    this.#renewAtMs =
      Date.now() + (Date.parse(expiry) - this.#asApp.serverTimeMs) - RENEWAL_MARGIN_MS;
  }

  /**
   * Sends a request as the app. A refusal has the code `token`, because it lasts only until someone
   * follows the `advice`.
   */
  async #request(path: string, init: RequestInit, advice: string): Promise<unknown> {
    const { id, keyFile, root } = this.#settings;
    const key = readKey(keyFile);
    const send = (nowMs: number): Promise<Reply | null> => {
      this.#jwt.value = createJwt(id, key, nowMs);
      const headers = {
        accept: 'application/vnd.github+json',
        'content-type': 'application/json',
        'user-agent': 'skein',
      };
      return this.#asApp.send(root + path, { ...init, headers }).catch((error: unknown) => {
        if (isRejectedToken(error)) return null;
        throw error;
      });
    };
    // The local clock may be wrong. A rejection reveals the server's time.
    const reply = (await send(Date.now())) ?? (await send(this.#asApp.serverTimeMs));
    if (reply !== null && reply.status < 400) return reply.json;
    const { message } =
      reply === null
        ? this.#asApp.error(
            'refused',
            `does not accept the app's key: check ${APP_ID} and ${APP_KEY_FILE}`,
          )
        : this.#asApp.refusal('a token for the app', reply);
    throw new ForgeError('token', reply === null ? message : `${message}: ${advice}`);
  }
}

function isRejectedToken(error: unknown): boolean {
  return error instanceof ForgeError && error.code === 'token';
}

/** Errors omit the path, which may be a key that was put into the variable by mistake. */
function readKey(file: string): KeyObject {
  let pem: Buffer;
  try {
    pem = readFileSync(file);
  } catch (cause) {
    throw new ForgeError(
      'token',
      `cannot read the file in ${APP_KEY_FILE} (${(cause as { code: string }).code})`,
    );
  }
  const invalid = new ForgeError(
    'token',
    `the file in ${APP_KEY_FILE} is not an unencrypted RSA private key in PEM format`,
  );
  let key: KeyObject;
  try {
    key = createPrivateKey({ key: pem, passphrase: '' });
  } catch {
    throw invalid;
  }
  if (key.asymmetricKeyType !== 'rsa') throw invalid;
  return key;
}

function createJwt(issuer: string, key: KeyObject, nowMs: number): string {
  const now = Math.floor(nowMs / 1000);
  const claims = {
    iat: now - CLOCK_SLACK_SECONDS,
    exp: now + JWT_SECONDS,
    iss: /^\d+$/.test(issuer) ? Number(issuer) : issuer,
  };
  const signed = [{ alg: 'RS256', typ: 'JWT' }, claims].map((part) =>
    Buffer.from(JSON.stringify(part)).toString('base64url'),
  );
  return [...signed, sign('sha256', Buffer.from(signed.join('.')), key).toString('base64url')].join(
    '.',
  );
}
