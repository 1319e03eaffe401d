/** The sessions of people who signed in. They live in memory and are never extended. */
import { hash } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import type { Person } from '../person.ts';
import { newToken } from '../token-file.ts';

const SESSIONS_MAX = 10_000;
const PER_PERSON_MAX = 20;

export interface LoginSession {
  readonly person: Person & { readonly expiresAt: number };
  /** The responses in progress, which are aborted when the session ends. */
  readonly responses: Set<ServerResponse>;
  readonly timer: NodeJS.Timeout;
}

export class LoginSessions {
  /** The sessions by the hash of their id, oldest first. */
  readonly #sessions = new Map<string, LoginSession>();

  /**
   * Begins a session and returns its id. If this person has too many sessions, their oldest one
   * ends. If the server has too many, the oldest of all ends.
   */
  begin(person: Person, lifetimeMs: number): string {
    const own = [...this.#sessions].filter(([, session]) => session.person.name === person.name);
    if (own.length >= PER_PERSON_MAX) this.#end(own[0]![0]);
    if (this.#sessions.size >= SESSIONS_MAX) this.#end(this.#sessions.keys().next().value!);
    const id = newToken();
    const key = hashSessionId(id);
    const timer = setTimeout(() => this.#end(key), lifetimeMs).unref();
    this.#sessions.set(key, {
      person: { ...person, expiresAt: Date.now() + lifetimeMs },
      responses: new Set(),
      timer,
    });
    return id;
  }

  find(id: string): LoginSession | null {
    const key = hashSessionId(id);
    // Check the expiry here too, because timers do not run while the machine is suspended.
    if (Date.now() >= (this.#sessions.get(key)?.person.expiresAt ?? 0)) this.#end(key);
    return this.#sessions.get(key) ?? null;
  }

  end(id: string): void {
    this.#end(hashSessionId(id));
  }

  #end(key: string): void {
    const session = this.#sessions.get(key);
    this.#sessions.delete(key);
    clearTimeout(session?.timer);
    for (const response of session?.responses ?? []) response.destroy();
  }
}

function hashSessionId(id: string): string {
  return hash('sha256', id, 'base64');
}
