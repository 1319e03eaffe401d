/**
 * What the holder of a user token sees of a fleet: the user's view, narrowed to the token's
 * contracts, signals and tools.
 */
import { createFleetClient, type FleetClient } from '../../../features/fleet/index.ts';
import {
  type ApprovalRequest,
  CALLBACK_PREFIX,
  findToldRejection,
  matchesSignal,
  type MessageInfo,
  type StreamEvent,
  TOOL_TYPE,
  type UserView,
} from '../../../features/fleet/engine/index.ts';
import { isPlainObject, SkeinError } from '../../../core/kernel/index.ts';
import type { Person } from '../person.ts';
import type { ApiRequest } from '../route.ts';

type Grant = NonNullable<Person['grant']>;

export class TokenView {
  /** The operator's client, which signs the user's decisions. */
  readonly client: FleetClient;
  readonly #grant: Grant;
  readonly #view: UserView;

  static async open({ context, person }: ApiRequest): Promise<TokenView> {
    return new TokenView(
      createFleetClient(await context.fleet(person.grant!.fleet), context.home),
      person.grant!,
    );
  }

  private constructor(client: FleetClient, grant: Grant) {
    this.client = client;
    this.#grant = grant;
    this.#view = client.forUser(grant.user);
  }

  /**
   * Describes a message without the operator's details. Returns null unless the token covers it.
   */
  async describe(given: string): Promise<MessageInfo | null> {
    const info = await this.#view.describe(given).catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'not-found') return null;
      throw error;
    });
    if (info?.type == null || !this.#grant.contracts.includes(info.type)) return null;
    const { id, name, type, state, status, error } = info;
    const waitsFor = info.waitsFor.flatMap((wait) => {
      if (wait.kind === 'signal') return maySignal(this.#grant, wait.name) ? [wait] : [];
      if (wait.kind === 'halt') return [wait];
      const isApproval = wait.kind === 'approval' || wait.name === TOOL_TYPE;
      return isApproval ? [{ kind: 'approval', name: '', until: null } as const] : [];
    });
    const optional = {
      ...(name !== undefined && { name }),
      ...(error !== undefined && { error: endText(state, error) }),
    };
    return { id, type, state, status, attributes: {}, waitsFor, ...optional };
  }

  /**
   * The requests for approval that the user may answer. A policy adds its reason to the tool's, so
   * such a request is left out.
   */
  async confirmations(): Promise<ApprovalRequest[]> {
    const { confirms } = this.#grant;
    const own = (confirms.length === 0 ? [] : await this.#view.approvals()).filter(
      ({ type, reason, data }) => {
        const call = data as { readonly tool: string; readonly approval?: string };
        return type === TOOL_TYPE && reason === call.approval && confirms.includes(call.tool);
      },
    );
    const inputs = await Promise.all(own.map(({ correlation }) => this.describe(correlation)));
    return own.filter((_, i) => inputs[i] !== null);
  }
}

/** Whether the user may answer a wait for this signal. */
export function maySignal({ signals }: Grant, awaited: string): boolean {
  return (
    !awaited.startsWith(CALLBACK_PREFIX) && signals.some((listed) => matchesSignal(listed, awaited))
  );
}

/**
 * The name under which to send the user's signal, or null if the token does not allow it. The short
 * name of a listed contract becomes its type, because it would also answer the waits for other
 * signals with that name.
 */
export function allowedSignal(grant: Grant, given: string): string | null {
  const matches = maySignal(grant, given)
    ? [given]
    : [...new Set(grant.signals)].filter((type) => matchesSignal(given, type));
  return matches.length === 1 && maySignal(grant, matches[0]!) ? matches[0]! : null;
}

/**
 * Replaces the cause of a failure, which may contain a key or an internal address. A comment for
 * the user is kept.
 */
export function endText(state: string, cause: string): string {
  if (state === 'cancelled') return 'the message was cancelled';
  const told = findToldRejection(cause);
  return told === undefined ? 'the message has failed' : `the message was ${told}`;
}

/**
 * Also covers what the model adapters write: a tool's error, and the rule or the operator that has
 * denied a call.
 */
export function withoutCauses(event: StreamEvent): StreamEvent {
  if (event.type === 'end') {
    return event.error === undefined
      ? event
      : { ...event, error: endText(event.state, event.error) };
  }
  return event.type === 'chunk' ? { ...event, data: filterChunk(event.data) } : event;
}

function filterChunk(data: unknown): unknown {
  if (!isPlainObject(data)) return data;
  const told = (text: unknown): string | undefined =>
    typeof text === 'string' ? findToldRejection(text) : undefined;
  if (data['type'] === 'tool-output-error') {
    return { ...data, errorText: told(data['errorText']) ?? 'the tool has failed' };
  }
  return data['type'] === 'tool-approval-response'
    ? { ...data, reason: told(data['reason']) }
    : data;
}
