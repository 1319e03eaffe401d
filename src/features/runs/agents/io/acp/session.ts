/**
 * Runs one attempt as an Agent Client Protocol (ACP) client: initializes the connection, opens or
 * loads a session, authenticates if the agent requires it, and sends the prompt. "Session" here
 * means the agent's conversation, which a later attempt can continue.
 */
import { setTimeout as wait } from 'node:timers/promises';
import * as acp from '@agentclientprotocol/sdk';
import type { AcpJob } from './agent.ts';
import type { KnownAgent } from './known-agents.ts';
import { type PermissionScope, decidePermission } from './permissions.ts';
import { type AcpLine, UpdatePrinter } from './updates.ts';
import type { ReportedCall } from '../cost/call-tally.ts';
import { type Fields, sum } from '../json-fields.ts';

export type SessionOutcome = Omit<Extract<AcpLine, { type: 'end' }>, 'type'>;

export interface SessionEnvironment {
  /** The directories that the agent may use, and whether it runs in the full sandbox. */
  readonly confines: PermissionScope;
  /** The peculiarities of this agent program, if Skein knows the program. */
  readonly known: KnownAgent | undefined;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly print: (line: AcpLine) => void;
  /** Writes a warning for the user to the transcript. */
  readonly warn: (text: string) => void;
}

const AUTH_REQUIRED = -32_000;
const INITIALIZE_MS = 120_000; // `npx` may download the agent first
// Some agents go on replaying a session's history after they have answered `session/load`.
const REPLAY_QUIET_MS = 250;
const REPLAY_WAITS_MAX = 40;
const STOP_REASONS: Readonly<Record<string, string>> = {
  end_turn: 'the agent ended its turn',
  max_tokens: 'the agent reached its token limit',
  max_turn_requests: 'the agent reached its limit of model requests',
  refusal: 'the model refused to continue',
  cancelled: 'the agent cancelled its turn',
};

export class AcpSession {
  readonly #job: AcpJob;
  readonly #environment: SessionEnvironment;
  readonly #printer: UpdatePrinter;
  readonly #agent: acp.ClientContext;
  #sessionId: string | null = null;
  #isPrompted = false;
  #isCancelled = false;
  #replayedUpdates = 0;
  /**
   * The session's cost before this attempt, in micro-USD. `#cost` is the latest total that the
   * agent reported.
   */
  #costBefore = 0;
  #cost: number | null = null;
  #tokens: number | null = null;

  constructor(stream: acp.Stream, job: AcpJob, environment: SessionEnvironment) {
    this.#job = job;
    this.#environment = environment;
    this.#printer = new UpdatePrinter(environment.print);
    this.#agent = acp
      .client({ name: 'skein' })
      .onNotification('session/update', ({ params }) => this.#onUpdate(params.update))
      .onRequest('session/request_permission', ({ params }) => ({
        outcome: this.#answerPermission(params),
      }))
      .connect({ ...stream, readable: stream.readable.pipeThrough(preserveUsageUpdates()) }).agent;
  }

  /**
   * Runs the attempt. An error reported by the agent resolves to a failed result. Rejects only if
   * the connection is lost.
   */
  async run(): Promise<SessionOutcome> {
    try {
      const initialized = await this.#initialize();
      if (typeof initialized === 'string') return { ok: false, why: initialized };

      const modes = await this.#openSession(initialized).catch(async (error: unknown) => {
        if (!isAuthRequired(error)) throw error;
        const method = this.#findApiKeyAuthMethod(initialized.authMethods ?? []);
        if (method === undefined) throw error;
        await this.#agent.request('authenticate', { methodId: method.id });
        return this.#openSession(initialized);
      });

      this.#printSession();
      await this.#chooseMode(modes);
      return await this.#prompt();
    } catch (error) {
      if (error instanceof acp.RequestError) return outcomeFromError(error);
      throw error;
    } finally {
      this.#printer.end();
    }
  }

  /** Asks the agent to stop. `run` then resolves with the agent's response. */
  cancel(): void {
    this.#isCancelled = true;
    this.#printer.end();
    // Errors are ignored, because they mean that the agent has already exited.
    if (this.#sessionId !== null) {
      this.#agent.notify('session/cancel', { sessionId: this.#sessionId }).catch(() => {});
    }
  }

  /** Returns the agent's response, or an error message if the agent cannot be used. */
  async #initialize(): Promise<acp.InitializeResponse | string> {
    const limitMs = Math.min(INITIALIZE_MS, this.#job.timeoutMs / 2);
    // Declare no client capabilities. The agent shares this file system and sandbox, so it uses its
    // own tools for files and commands.
    const request = this.#agent.request('initialize', {
      protocolVersion: acp.PROTOCOL_VERSION,
      clientCapabilities: {},
    });
    const response = await Promise.race([request, wait(limitMs, null, { ref: false })]);
    if (response === null) {
      return `the command did not answer ACP's initialize request within ${Math.ceil(limitMs / 1000)} s; it may need a flag such as --acp`;
    }
    if (response.protocolVersion === acp.PROTOCOL_VERSION) return response;
    return `the agent speaks ACP version ${response.protocolVersion}, and Skein speaks version ${acp.PROTOCOL_VERSION}`;
  }

  /**
   * Loads the earlier attempt's session if possible, and otherwise starts a new session. Returns
   * the modes that the session offers.
   */
  async #openSession({
    agentCapabilities,
  }: acp.InitializeResponse): Promise<acp.SessionModeState | null> {
    const { env, confines } = this.#environment;
    // Offer the memory MCP server only in the full sandbox. Elsewhere, requests to use its tools
    // would be denied.
    const command = confines.isSandboxed ? env['SKEIN_MCP_COMMAND'] : undefined;
    const mcpServers =
      command === undefined ? [] : [{ name: 'skein-memory', command, args: [], env: [] }];
    const sessionParams = { cwd: confines.workspace, mcpServers };

    // The earlier attempt reported its session as `id@cost`; see `#printSession`.
    const [, sessionId, cost] = /^(.+)@(\d+)$/s.exec(this.#job.session ?? '') ?? [];
    const method = loadMethod(agentCapabilities);
    if (sessionId !== undefined && method === null) {
      this.#environment.warn('the agent cannot load sessions; starting a new one');
    }
    if (sessionId !== undefined && method !== null) {
      try {
        const loaded = await this.#agent.request<acp.LoadSessionResponse | null>(method, {
          ...sessionParams,
          sessionId,
        });
        this.#sessionId = sessionId;
        // The agent will report the whole session's cost, unless it restarts its count in each
        // process.
        if (this.#environment.known?.hasCostPerProcess !== true) this.#costBefore = Number(cost);
        await this.#awaitReplay();
        return loaded?.modes ?? null;
      } catch (error) {
        if (!(error instanceof acp.RequestError) || isAuthRequired(error)) throw error;
        this.#environment.warn(
          `the previous session could not be loaded (${outcomeFromError(error).why}); starting a new one`,
        );
      }
    }

    const created = await this.#agent.request<acp.NewSessionResponse>('session/new', sessionParams);
    this.#sessionId = created.sessionId;
    return created.modes ?? null;
  }

  /** Waits until the agent stops replaying the history of a loaded session. */
  async #awaitReplay(): Promise<void> {
    let seen = -1;
    for (let waits = 0; waits < REPLAY_WAITS_MAX && seen !== this.#replayedUpdates; waits++) {
      seen = this.#replayedUpdates;
      await wait(REPLAY_QUIET_MS);
    }
  }

  /**
   * Finds a non-interactive authentication method whose id matches an environment variable that is
   * set, as `openai-api-key` matches `OPENAI_API_KEY`. An agent with `skipsAuthenticate` gets none,
   * because the request would overwrite the user's stored login.
   */
  #findApiKeyAuthMethod(methods: readonly acp.AuthMethod[]): acp.AuthMethod | undefined {
    if (this.#environment.known?.skipsAuthenticate === true) return undefined;
    return methods.find((method) => {
      const variable = method.id.toUpperCase().replaceAll('-', '_');
      const isInteractive = 'type' in method && method.type === 'terminal';
      return (
        !isInteractive &&
        /_(?:KEY|TOKEN)$/.test(variable) &&
        (this.#environment.env[variable] ?? '') !== ''
      );
    });
  }

  /** Inside Skein's sandbox, switches off the agent's own sandbox, which cannot start there. */
  async #chooseMode(modes: acp.SessionModeState | null): Promise<void> {
    const { confines, known } = this.#environment;
    const modeId = known?.sandboxedMode;
    if (!confines.isSandboxed || modeId === undefined) return;
    if (modes?.availableModes.some(({ id }) => id === modeId) === true) {
      await this.#agent.request('session/set_mode', { sessionId: this.#sessionId!, modeId });
    }
  }

  async #prompt(): Promise<SessionOutcome> {
    if (this.#isCancelled) return { ok: false, why: 'cancelled before the prompt was sent' };
    this.#isPrompted = true;
    const prompt = [{ type: 'text' as const, text: this.#job.prompt }];
    const response = await this.#agent.request<acp.PromptResponse>('session/prompt', {
      sessionId: this.#sessionId!,
      prompt,
    });
    await wait(0); // let updates that arrived just before the response be handled first

    // Token usage is not yet a stable part of the protocol.
    const usage = (response as { usage?: Fields | null }).usage ?? {};
    const {
      totalTokens: tokens,
      outputTokens: output,
      cachedReadTokens: cacheRead,
      cachedWriteTokens: cacheWrite,
    } = usage;
    // An agent with `hasPartialTokens` reports only its last response, so the total stays unknown.
    if (typeof tokens === 'number' && this.#environment.known?.hasPartialTokens !== true) {
      this.#tokens = tokens;
    }
    // Agents differ in whether their input count includes the cache, but their totals do.
    const input = (this.#tokens ?? 0) - (sum(output) ?? 0);
    this.#printUsage(
      this.#tokens === null ? undefined : { input, output, cacheRead, cacheWrite, isTotal: true },
    );

    const { stopReason } = response;
    return {
      ok: stopReason === 'end_turn',
      why: STOP_REASONS[stopReason] ?? `the agent stopped: ${stopReason}`,
    };
  }

  #onUpdate(update: acp.SessionUpdate): void {
    // Updates before the prompt replay the history of a loaded session, so they are only counted.
    if (!this.#isPrompted) {
      this.#replayedUpdates += 1;
      return;
    }
    if (update.sessionUpdate !== 'usage_update') return this.#printer.update(update);

    if (update.cost?.currency.toUpperCase() !== 'USD') return;
    const cost = Math.round(update.cost.amount * 1e6);
    if (!Number.isSafeInteger(cost) || cost < 0) return;
    if (cost < this.#costBefore) this.#costBefore = 0; // the agent restarted its count at zero
    this.#cost = cost;
    this.#printSession();
    this.#printUsage();
  }

  #answerPermission({
    toolCall,
    options,
  }: acp.RequestPermissionRequest): acp.RequestPermissionOutcome {
    if (this.#isCancelled) return { outcome: 'cancelled' };
    const { outcome, denial } = decidePermission(
      this.#printer.requested(toolCall),
      options,
      this.#environment.confines,
    );
    if (denial !== null) this.#printer.denied(toolCall, denial);
    return outcome;
  }

  /**
   * Prints the session as `id@cost`. ACP reports the cost of the whole session, so the next attempt
   * needs the amount already charged.
   */
  #printSession(): void {
    this.#environment.print({
      type: 'session',
      session: `${this.#sessionId}@${this.#cost ?? this.#costBefore}`,
    });
  }

  #printUsage(call?: ReportedCall): void {
    const costMicros = this.#cost === null ? null : this.#cost - this.#costBefore;
    this.#environment.print({ type: 'usage', tokens: this.#tokens, costMicros, call });
  }
}

/**
 * Sets dummy values for the context window (`used` and `size`) in usage updates. Some gateways
 * report null there, and the SDK would then drop the whole update, including its cost.
 */
function preserveUsageUpdates(): TransformStream<acp.AnyMessage, acp.AnyMessage> {
  return new TransformStream({
    transform(message, controller) {
      const params = 'params' in message ? message.params : undefined;
      const { update } = (params ?? {}) as { update?: Record<string, unknown> | null };
      if (update?.sessionUpdate === 'usage_update') Object.assign(update, { used: 0, size: 0 });
      controller.enqueue(message);
    },
  });
}

/** Returns the request that continues an earlier session, or null if the agent supports none. */
function loadMethod(
  capabilities: acp.InitializeResponse['agentCapabilities'],
): 'session/load' | 'session/resume' | null {
  if (capabilities?.loadSession === true) return 'session/load';
  if (capabilities?.sessionCapabilities?.resume != null) return 'session/resume';
  return null;
}

function isAuthRequired(error: unknown): boolean {
  return error instanceof acp.RequestError && error.code === AUTH_REQUIRED;
}

function outcomeFromError({ code, message, data }: acp.RequestError): SessionOutcome {
  const fields = (data ?? {}) as { details?: unknown; message?: unknown };
  const detail =
    [data, fields.details, fields.message].find((value) => typeof value === 'string') ?? '';
  const why = message.includes(detail) ? message : `${message}: ${detail}`;
  if (code === AUTH_REQUIRED) {
    return { ok: false, why, provider: { kind: 'login', message: why.slice(0, 400) } };
  }
  const isHttpStatus = code >= 400 && code < 600;
  return isHttpStatus ? { ok: false, why, status: code } : { ok: false, why };
}
