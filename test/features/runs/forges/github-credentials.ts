/** The tokens and apps of the stand-in for GitHub, and what each may do. */
import { createPublicKey, type KeyObject, randomUUID, verify } from 'node:crypto';

export type Permissions = Record<string, 'read' | 'write'>;

export interface Credential {
  readonly account: string;
  /** Only a classic token has scopes. The others have permissions. */
  readonly scopes?: readonly string[];
  readonly permissions?: Permissions;
  readonly expiresAtMs?: number;
}

/** What the manual asks for. */
export const DOCUMENTED: Permissions = {
  contents: 'write',
  issues: 'write',
  pull_requests: 'write',
  statuses: 'read',
  actions: 'read',
};

export class Credentials {
  isPrivate = true;
  /** The accounts that can only read the repository. */
  readonly readers = new Set(['eve']);
  /** How far the server's clock is ahead. */
  clockOffsetMs = 0;
  /** The tokens besides the default ones. Deleting one revokes it. */
  readonly issued = new Map<string, Credential>();
  /** `permissions` is null while the app is not installed. */
  app: { id: number; slug: string; key: KeyObject; permissions: Permissions | null } | undefined;

  get nowMs(): number {
    return Date.now() + this.clockOffsetMs;
  }

  classic(account: string, scopes: readonly string[]): string {
    return this.#issue({ account, scopes });
  }

  /** GitHub offers fine-grained tokens no permission for checks. */
  fineGrained(account: string, granted: Permissions): string {
    const permissions = Object.fromEntries(
      Object.entries(granted).filter(([name]) => name !== 'checks'),
    );
    return this.#issue({ account, permissions });
  }

  installationToken(): { token: string; expires_at: string; permissions: Permissions } {
    const [permissions, expiresAtMs] = [this.app!.permissions!, this.nowMs + 3_600_000];
    const token = this.#issue({ account: `${this.app!.slug}[bot]`, permissions, expiresAtMs });
    return { token, expires_at: new Date(expiresAtMs).toISOString(), permissions };
  }

  find(authorization = ''): Credential | undefined {
    const token = /^(?:token|Bearer) (.+)$/.exec(authorization)?.[1] ?? '';
    const account = /^dummy-token-(.+)$/.exec(token)?.[1];
    const credential =
      account === undefined ? this.issued.get(token) : { account, scopes: ['repo', 'workflow'] };
    return (credential?.expiresAtMs ?? Infinity) > this.nowMs ? credential : undefined;
  }

  /** Whether this is a JWT of the app, by the documented rules. */
  isApp(authorization = ''): boolean {
    const [, header, payload, signature] =
      /^Bearer ([\w-]+)\.([\w-]+)\.([\w-]+)$/.exec(authorization) ?? [];
    if (signature === undefined || this.app === undefined) return false;
    const [{ alg }, { iat, exp, iss }] = [header, payload].map((part) =>
      JSON.parse(Buffer.from(part, 'base64url').toString()),
    );
    const now = this.nowMs / 1000;
    const signed = Buffer.from(`${header}.${payload}`);
    const isSigned = verify(
      'sha256',
      signed,
      createPublicKey(this.app.key),
      Buffer.from(signature, 'base64url'),
    );
    return (
      isSigned &&
      alg === 'RS256' &&
      iss === this.app.id &&
      iat <= now &&
      exp > now &&
      exp <= now + 600
    );
  }

  /** `need` is a permission and its level, such as `contents=write`. */
  allows({ account, scopes, permissions }: Credential, need: string): boolean {
    const [name, level] = need.split('=');
    if (level === 'read' && !this.isPrivate) return true;
    if (level === 'write' && this.readers.has(account)) return false;
    if (scopes !== undefined) {
      return scopes.includes('repo') || (!this.isPrivate && scopes.includes('public_repo'));
    }
    return name === 'metadata' || permissions![name] === 'write' || permissions![name] === level;
  }

  #issue(credential: Credential): string {
    const token = `dummy_${randomUUID()}`;
    this.issued.set(token, credential);
    return token;
  }
}

export function forbiddenMessage({ account }: Credential): string {
  return `Resource not accessible by ${account.endsWith('[bot]') ? 'integration' : 'personal access token'}`;
}
