/**
 * Passkeys (WebAuthn) for the approver role. A person registers a passkey with a one-time code that
 * the server's operator gives them. After that, they confirm each request that needs this role by
 * signing a fresh challenge. WebAuthn calls that signature an *assertion*.
 */
import { hash, randomBytes } from 'node:crypto';
import type { AuthenticationResponseJSON, RegistrationResponseJSON } from '@simplewebauthn/server';
import type { Hono } from 'hono';
import { Type } from '../../../core/protocol/index.ts';
import { ApiError } from '../errors.ts';
import type { Person } from '../person.ts';
import { type Http, type HttpEnv, readBody, readJson } from '../request.ts';
import { type Passkey, readPasskeys, writePasskey } from './passkey-files.ts';
import { loadPeer } from './peer.ts';

/** How long a challenge is valid. */
const CHALLENGE_MS = 120_000;
/** How long a registration code is valid. */
const CODE_MS = 900_000;
const CHALLENGES_PER_PERSON = 16;
const REGISTRATION = 'registration';

export interface Passkeys {
  /**
   * Adds the routes for registration. `admit` authenticates the approver of a request, without
   * asking for a passkey.
   */
  install(app: Hono<HttpEnv>, admit: (http: Http) => Person): void;
  /**
   * Throws unless the request has an assertion that was made for exactly this method, URL and body.
   */
  confirm(person: Person, http: Http): Promise<void>;
}

export async function openPasskeys(
  home: string,
  publicUrl: string | null,
  log: (line: string) => void,
): Promise<Passkeys> {
  const webauthn = await loadPeer(
    () => import('@simplewebauthn/server'),
    'require-passkey',
    '@simplewebauthn/server@14',
  );
  // The WebAuthn relying party id: the host name to which passkeys are bound.
  const site = publicUrl === null ? 'localhost' : new URL(publicUrl).hostname;
  const challenges = new Challenges();
  // The pending registration codes, by the person's name.
  const codes = new Map<string, { readonly code: string; readonly until: number }>();
  const registeredPasskeys = ({ name }: Person): Passkey[] => readPasskeys(home, name, site);
  // What the library must verify in a browser's response. `purpose` ties a challenge to one
  // registration or one request.
  const verificationOptions = (person: Person, purpose: string, http: Http) => ({
    expectedChallenge: (challenge: string) => challenges.redeem(person, purpose, challenge),
    expectedOrigin:
      publicUrl ?? `http://localhost${/:\d+$/.exec(http.req.header('host') ?? '')?.[0] ?? ''}`,
    expectedRPID: site,
    requireUserVerification: true,
  });

  function install(app: Hono<HttpEnv>, admit: (http: Http) => Person): void {
    app.get('/auth/passkeys', (http) =>
      http.json({ items: registeredPasskeys(admit(http)).map(({ createdAt }) => ({ createdAt })) }),
    );
    // The code goes to the server's log, so a stolen session is not enough to register a passkey.
    app.post('/auth/passkeys/code', (http) => {
      const { name } = admit(http);
      for (const [holder, { until }] of codes) if (Date.now() >= until) codes.delete(holder);
      if (!codes.has(name)) {
        const code = randomBytes(8).toString('hex');
        codes.set(name, { code, until: Date.now() + CODE_MS });
        const grouped = code.match(/.{4}/g)!.join('-');
        log(
          `${name} wants to register a passkey. If that is really them, give them the code ${grouped} within 15 minutes`,
        );
      }
      return http.json({});
    });
    app.post('/auth/passkeys/options', async (http) => {
      const person = admit(http);
      const given = (await readJson(http, Type.Object({ code: Type.String() }))) as {
        readonly code: string;
      };
      const { code = '', until = 0 } = codes.get(person.name) ?? {};
      // Hashes are compared, so that the time taken reveals nothing about the code.
      if (
        Date.now() >= until ||
        hash('sha256', given.code.toLowerCase().replaceAll(/[\s-]/g, '')) !== hash('sha256', code)
      ) {
        throw new ApiError(403, 'invalid-code', 'the registration code is wrong, used or expired');
      }
      const options = await webauthn.generateRegistrationOptions({
        rpName: 'Skein',
        rpID: site,
        userName: person.name,
        challenge: challenges.issue(person, `${REGISTRATION} ${code}`),
        timeout: CHALLENGE_MS,
        excludeCredentials: registeredPasskeys(person).map(({ id }) => ({ id })),
        authenticatorSelection: { residentKey: 'preferred', userVerification: 'required' },
      });
      return http.json(options);
    });
    app.post('/auth/passkeys', async (http) => {
      const person = admit(http);
      const response = (await readJson(http, Type.Object({}))) as RegistrationResponseJSON;
      const purpose = `${REGISTRATION} ${codes.get(person.name)?.code}`;
      const result = await webauthn
        .verifyRegistrationResponse({ response, ...verificationOptions(person, purpose, http) })
        .catch(() => null);
      if (result?.verified !== true || !codes.delete(person.name)) throw invalidPasskeyError();
      const { id, publicKey, counter } = result.registrationInfo.credential;
      const key = Buffer.from(publicKey).toString('base64url');
      const path = writePasskey(home, {
        version: 1,
        person: person.name,
        site,
        id,
        publicKey: key,
        counter,
        createdAt: Date.now(),
      });
      log(`${person.name} registered a passkey; to revoke it, delete ${path}`);
      return http.json({}, 201);
    });
  }

  // The client sends its request twice. The first, without the `skein-passkey` header, gets a 403
  // that contains a challenge. The second has the signed challenge in that header.
  async function confirm(person: Person, http: Http): Promise<void> {
    const purpose = hash(
      'sha256',
      JSON.stringify([http.req.method, http.env.incoming.url, await readBody(http)]),
    );
    const passkeys = registeredPasskeys(person);
    if (passkeys.length === 0) {
      const next = 'in the console, select your name and then "Register a passkey"';
      throw new ApiError(
        403,
        'passkey-missing',
        `this request needs a passkey, and ${person.name} has none`,
        { next },
      );
    }
    const header = http.req.header('skein-passkey');
    if (header === undefined) {
      const publicKey = await webauthn.generateAuthenticationOptions({
        rpID: site,
        challenge: challenges.issue(person, purpose),
        timeout: CHALLENGE_MS,
        allowCredentials: passkeys.map(({ id }) => ({ id })),
        userVerification: 'required',
      });
      const error = new ApiError(
        403,
        'passkey-required',
        'this request must be confirmed with a passkey',
      );
      Object.assign(error.problem, { publicKey });
      throw error;
    }
    const verify = async (): Promise<Passkey | null> => {
      const response = JSON.parse(header) as AuthenticationResponseJSON;
      const passkey = passkeys.find(({ id }) => id === response.id);
      if (passkey === undefined) return null;
      const credential = {
        ...passkey,
        publicKey: new Uint8Array(Buffer.from(passkey.publicKey, 'base64url')),
      };
      const result = await webauthn.verifyAuthenticationResponse({
        response,
        credential,
        ...verificationOptions(person, purpose, http),
      });
      return result.verified ? { ...passkey, counter: result.authenticationInfo.newCounter } : null;
    };
    const verifiedPasskey = await verify().catch(() => null);
    // Read the passkeys again, because this one may have been revoked during the verification, by
    // deleting its file. Saving its signature counter below would recreate that file.
    if (
      verifiedPasskey === null ||
      !registeredPasskeys(person).some(({ id }) => id === verifiedPasskey.id)
    ) {
      throw invalidPasskeyError();
    }
    if (verifiedPasskey.counter > 0) writePasskey(home, verifiedPasskey);
  }

  return { install, confirm };
}

function invalidPasskeyError(): ApiError {
  return new ApiError(
    403,
    'passkey-invalid',
    "the passkey's answer is invalid, expired or for another request",
    {
      next: 'try again',
    },
  );
}

/** The open WebAuthn challenges. Each can be used once, by one person and for one purpose. */
class Challenges {
  readonly #open = new Map<
    string,
    { readonly name: string; readonly purpose: string; readonly until: number }
  >();

  issue({ name }: Person, purpose: string): Uint8Array<ArrayBuffer> {
    for (const [old, { until }] of this.#open) if (Date.now() >= until) this.#open.delete(old);
    const personChallenges = [...this.#open].filter(([, entry]) => entry.name === name);
    if (personChallenges.length >= CHALLENGES_PER_PERSON) {
      this.#open.delete(personChallenges[0]![0]);
    }
    const challenge = randomBytes(32);
    this.#open.set(challenge.toString('base64url'), {
      name,
      purpose,
      until: Date.now() + CHALLENGE_MS,
    });
    return new Uint8Array(challenge);
  }

  redeem({ name }: Person, purpose: string, challenge: string): boolean {
    const entry = this.#open.get(challenge);
    return (
      entry?.name === name &&
      this.#open.delete(challenge) &&
      entry.purpose === purpose &&
      Date.now() < entry.until
    );
  }
}
