/** Gives the callbacks of a fleet's handlers their URL in the HTTP API. */
import { SkeinError } from '../../core/kernel/index.ts';
import { asFinal } from '../flow/failures.ts';
import type { AgentContext } from '../flow/index.ts';

export function callbackMethod(fleet: string, { callback }: AgentContext): AgentContext['callback'] {
  return async (options) => {
    const made = await callback(options);
    // A getter, so that an application with a route of its own needs no address.
    return Object.defineProperty(made, 'url', { get: () => `${publicUrl()}/api/v1/fleets/${fleet}/callbacks/${made.token}` });
  };
}

function publicUrl(): string {
  const given = process.env['SKEIN_PUBLIC_URL'] ?? '';
  if (/^https?:\/\//.test(given) && URL.canParse(given)) return given.replace(/\/+$/, '');
  const problem = given === '' ? 'is not set' : 'is not an http or https URL';
  const next = 'set it to the address at which others reach the HTTP API, or run skein up --listen PORT';
  throw asFinal(new SkeinError('needs-url', `the URL of a callback needs SKEIN_PUBLIC_URL, which ${problem}: ${next}`));
}
