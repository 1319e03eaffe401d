/**
 * The client for the OpenID Connect provider: discovery, and the authorization code flow with PKCE,
 * state and nonce.
 */
import { createHmac, randomBytes } from 'node:crypto';
import type { Configuration } from 'openid-client';
import { ApiError } from '../errors.ts';
import type { Person } from '../person.ts';
import type { OidcSettings } from './access-file.ts';
import { personFromClaims } from './claims.ts';
import { loadPeer } from './peer.ts';

const TIMEOUT_SECONDS = 10;

/**
 * The two steps of a sign-in. `attempt` is a random value that identifies one sign-in, and that
 * only the browser stores. Both methods throw an `ApiError` on failure.
 */
export interface Provider {
  authorizationUrl(attempt: string): Promise<string>;
  /** Completes a sign-in. `query` is the query string of the request to the redirect URI. */
  finish(attempt: string, query: string): Promise<Person>;
}

/**
 * Creates the client. This succeeds even while the provider is down, because bearer tokens and a
 * running fleet do not depend on the provider. Discovery is then tried again at each sign-in.
 */
export async function openProvider(
  settings: OidcSettings,
  redirectUri: string,
  warn: (line: string) => void,
): Promise<Provider> {
  const { issuer, clientId, clientSecret } = settings;
  const client = await loadPeer(() => import('openid-client'), 'oidc', 'openid-client@6');
  const authentication = (
    settings.clientAuth === 'basic' ? client.ClientSecretBasic : client.ClientSecretPost
  )(clientSecret);
  // `execute` lists the library's options. Signatures are always checked. Plain HTTP is enabled for
  // an `http:` issuer, which the settings accept only on this machine.
  const execute = [
    client.enableNonRepudiationChecks,
    ...(issuer.protocol === 'http:' ? [client.allowInsecureRequests] : []),
  ];
  let discovered: Promise<Configuration> | undefined;
  const discover = (): Promise<Configuration> =>
    (discovered ??= client
      .discovery(issuer, clientId, undefined, authentication, { execute, timeout: TIMEOUT_SECONDS })
      .catch((error: unknown) => {
        discovered = undefined;
        warn(
          `OIDC discovery at ${issuer.href} failed: ${formatCause(error)}. Check oidc.issuer; nobody can sign in until it answers`,
        );
        throw unavailable();
      }));
  await discover().catch(() => {});
  // The state, nonce and PKCE verifier are derived from `attempt` with a secret key instead of
  // being stored, so that unfinished sign-ins take no memory.
  const key = randomBytes(32);
  const derive = (use: string, attempt: string): string =>
    createHmac('sha256', key).update(`${use} ${attempt}`).digest('base64url');

  return {
    async authorizationUrl(attempt) {
      return client.buildAuthorizationUrl(await discover(), {
        redirect_uri: redirectUri,
        scope: settings.scopes.join(' '),
        state: derive('state', attempt),
        nonce: derive('nonce', attempt),
        code_challenge: await client.calculatePKCECodeChallenge(derive('verifier', attempt)),
        code_challenge_method: 'S256',
      }).href;
    },
    async finish(attempt, query) {
      const url = new URL(redirectUri + query);
      const expectedState = derive('state', attempt);
      if (attempt === '' || url.searchParams.get('state') !== expectedState) {
        throw new ApiError(
          401,
          'sign-in-failed',
          'This sign-in has expired, or began in another browser or tab.',
        );
      }
      const configuration = await discover();
      try {
        const checks = {
          expectedState,
          expectedNonce: derive('nonce', attempt),
          pkceCodeVerifier: derive('verifier', attempt),
        };
        const tokens = await client.authorizationCodeGrant(configuration, url, checks);
        const claims = tokens.claims()!;
        const hasUserInfo = configuration.serverMetadata().userinfo_endpoint !== undefined;
        const info = hasUserInfo
          ? await client.fetchUserInfo(configuration, tokens.access_token, claims.sub)
          : {};
        return personFromClaims(claims.sub, [claims, info], settings);
      } catch (error) {
        warn(`a sign-in at ${issuer.href} failed: ${formatCause(error)}`);
        const { error: code, code: kind, status } = error as Failure;
        // A network failure (`TypeError`), a timeout or a malformed response means that the
        // provider is unavailable.
        if (
          error instanceof TypeError ||
          kind === 'OAUTH_TIMEOUT' ||
          kind === 'OAUTH_RESPONSE_IS_NOT_CONFORM'
        ) {
          throw unavailable();
        }
        const codeSuffix = /^\w{1,40}$/.test(code ?? '') ? ` (${code})` : '';
        const detail =
          code === 'invalid_client' || status === 401
            ? "The identity provider rejects this server's credentials. Check oidc.client-id, the client secret and oidc.client-auth."
            : `The identity provider did not confirm the sign-in${codeSuffix}.`;
        throw new ApiError(401, 'sign-in-failed', detail);
      }
    },
  };
}

/**
 * The fields of an `openid-client` error. `code` is the library's own code, and `error` is the
 * OAuth error from the provider.
 */
interface Failure {
  readonly message?: string;
  readonly code?: string;
  readonly error?: string;
  readonly status?: number;
  readonly cause?: Failure;
}

function unavailable(): ApiError {
  return new ApiError(
    502,
    'provider-unavailable',
    "The identity provider is not answering. The server's log has the cause.",
  );
}

/**
 * The cause of a failure as one line for the log. It is sanitized, because part of it may come from
 * the request's query.
 */
function formatCause(failure: unknown): string {
  const { message, error, cause } = failure as Failure;
  const facts = [message, error, cause?.message || cause?.code, cause?.status].filter(Boolean);
  return facts
    .join(': ')
    .replaceAll(/[^ -~]/g, '?')
    .slice(0, 500);
}
