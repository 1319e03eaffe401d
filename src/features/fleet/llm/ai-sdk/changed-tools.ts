/**
 * Gets the stored tool calls of a replay past the SDK's parser, although their tools have changed
 * or are gone. A finished call then has its stored input and result. Any other runs only if the
 * current schema accepts it, with the values that its approver saw.
 */
import { randomUUID } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { ToolSet } from 'ai';
import { isPlainObject, type Json } from '../../../../core/kernel/index.ts';
import { parseToolValue } from '../../engine/streams/model-messages.ts';
import { notRun, type StoredDecisions } from '../stored-decisions.ts';
import { toJson } from '../tool-step.ts';
import type { Params, Response } from './responses.ts';
import { sdk } from '../../../../platform/llm/ai-sdk.ts';
import { hasHashedDecision } from '../../../../migrations/features/fleet/llm/hashed-decisions.ts';

type Tool = ToolSet[string];
type ModelCall = Extract<Response['content'][number], { type: 'tool-call' }>;
type Repair = (query: { readonly toolCall: ModelCall }) => PromiseLike<ModelCall | null>;

export interface ToolSettings {
  readonly tools?: ToolSet | undefined;
  readonly activeTools?: readonly string[] | undefined;
  readonly repairToolCall?: Repair | undefined;
  readonly experimental_repairToolCall?: Repair | undefined;
  readonly experimental_refineToolInput?: Readonly<
    Record<string, ((input: unknown) => unknown) | undefined>
  >;
}

export class ChangedTools {
  readonly #decisions: StoredDecisions;
  /** The tools that had stored decisions when the run began. */
  readonly #stored: ReadonlySet<string>;
  /** Those of them that the SDK knows only for the replay. */
  #removed: readonly string[] = [];
  #inactive: readonly string[] = [];
  #activeTools: readonly string[] | undefined;
  /**
   * By id and tool: the newest call, and whether it is the only one of that tool in its response.
   */
  readonly #calls = new Map<
    string,
    { readonly input: string; readonly isOnly: boolean; readonly hasOwnId: boolean }
  >();
  /**
   * The inputs that the parser is about to accept unchecked, by the token that it gets in their
   * place.
   */
  readonly #passes = new Map<unknown, object>();
  readonly #refusals = new WeakMap<object, string>();
  /**
   * The calls of the last response that the parser has yet to see. A finished one has the input
   * with which it ran.
   */
  #unparsed: { readonly name: string; readonly input: unknown; readonly parsed: unknown }[] = [];
  readonly #restored = new WeakSet<object>();

  constructor(decisions: StoredDecisions) {
    this.#decisions = decisions;
    this.#stored = decisions.tools;
  }

  /** Adds stand-ins for the tools that are gone, and a repair that lets a stored call pass. */
  extend<S extends ToolSettings>(settings: S): S {
    if (this.#stored.size === 0) return settings;
    const tools = new Map(Object.entries(settings.tools ?? {}));
    this.#removed = [...this.#stored].filter((name) => !tools.has(name));
    for (const name of this.#stored) tools.set(name, this.#withPasses(name, tools.get(name)));
    this.#activeTools = settings.activeTools;
    const repair = this.#wrapRepair(
      settings.repairToolCall ?? settings.experimental_repairToolCall,
    );
    const refinements = Object.entries(settings.experimental_refineToolInput ?? {}).map(
      ([name, refine]) => [
        name,
        refine &&
          ((input: unknown): unknown =>
            this.findRefusal(input) === undefined && !this.#restored.has(input as object)
              ? refine(input)
              : input),
      ],
    );
    return {
      ...this.activate(settings),
      tools: Object.fromEntries(tools),
      repairToolCall: repair,
      experimental_repairToolCall: repair,
      experimental_refineToolInput: Object.fromEntries(refinements),
    };
  }

  /** Adds the stored tools to the `activeTools` of the settings, or of one step. */
  activate<S extends ToolSettings | undefined>(settings: S): S {
    const active = settings?.activeTools ?? this.#activeTools;
    this.#inactive = [...this.#stored].filter((name) => active?.includes(name) === false);
    return this.#inactive.length === 0
      ? settings
      : { ...settings, activeTools: [...active!, ...this.#inactive] };
  }

  /** The request without the tools that are only there for the replay. */
  hide(params: Params): Params {
    const { tools = [], toolChoice: _toolChoice, ...rest } = params;
    const offered = tools.filter(({ name }) => !this.#isGone(name));
    if (offered.length === tools.length) return params;
    return offered.length === 0 ? rest : { ...params, tools: offered };
  }

  noteResponse({ content }: Response): void {
    const calls = content.filter((part) => part.type === 'tool-call');
    for (const { toolCallId, toolName, input } of calls) {
      const ofTool = calls.filter((call) => call.toolName === toolName);
      const hasOwnId = ofTool.filter((call) => call.toolCallId === toolCallId).length === 1;
      this.#calls.set(toolCallId + toolName, { input, isOnly: ofTool.length === 1, hasOwnId });
    }
    if (this.#stored.size === 0) return;
    this.#unparsed = calls.map(({ toolCallId: id, toolName: name, input: modelInput }) => {
      const input = parseToolValue(modelInput.trim() || '{}');
      const isUnique = calls.filter(({ toolCallId }) => toolCallId === id).length === 1;
      return {
        name,
        input,
        parsed: isUnique ? this.#decisions.parsedInput({ id, name, input, modelInput }) : undefined,
      };
    });
  }

  /** The arguments of a call as the model wrote them. */
  modelInput(id: string, name: string): string | undefined {
    return this.#calls.get(id + name)?.input;
  }

  hasOwnId(id: string, name: string): boolean {
    return this.#calls.get(id + name)?.hasOwnId === true;
  }

  /** Why the call with this parsed input must not run. */
  findRefusal(input: unknown): string | undefined {
    return this.#refusals.get(input as object);
  }

  #isGone(name: string): boolean {
    return this.#removed.includes(name) || this.#inactive.includes(name);
  }

  #withPasses(name: string, tool: Tool | undefined): Tool {
    const { asSchema, jsonSchema } = sdk();
    const schema = asSchema(tool?.inputSchema);
    const gone = (): Error => new Error(notRun(name, 'gone'));
    const inputSchema = jsonSchema(() => schema.jsonSchema, {
      validate: (value) => {
        if (this.#passes.has(value)) return { success: true, value: this.#passes.get(value) };
        const index = this.#unparsed.findIndex(
          (call) => call.name === name && isDeepStrictEqual(call.input, value),
        );
        const parsed = index < 0 ? undefined : this.#unparsed.splice(index, 1)[0]!.parsed;
        if (isPlainObject(parsed)) {
          this.#restored.add(parsed);
          return { success: true, value: parsed };
        }
        if (this.#isGone(name)) return { success: false, error: gone() };
        return schema.validate?.(value) ?? { success: true, value };
      },
    });
    return { ...(tool ?? { execute: () => Promise.reject(gone()) }), inputSchema };
  }

  #wrapRepair(repair: Repair | undefined): Repair {
    return async (query) => {
      const { toolCall } = query;
      const { toolCallId: id, toolName: name, input: modelInput } = toolCall;
      const input = parseToolValue(modelInput.trim() || '{}');
      const stored = this.#decisions.find({ id, name, input, modelInput });
      if (
        stored === undefined &&
        !(
          this.#calls.get(id + name)?.isOnly === true &&
          hasHashedDecision(this.#decisions.ahead, name)
        )
      ) {
        return (await repair?.(query)) ?? null;
      }
      // The call may have been valid only after the application's repair.
      const repaired = this.#isGone(name) ? null : await repair?.(query);
      if (repaired != null) return repaired;
      const value: object = typeof input === 'object' && input !== null ? input : {};
      const token = randomUUID();
      this.#passes.set(token, value);
      this.#refusals.set(value, notRun(name, this.#isGone(name) ? 'gone' : 'changed'));
      return { ...toolCall, input: JSON.stringify(token) };
    };
  }
}

/**
 * The input with which an approved call runs. It has every value that the approver saw, so a new
 * schema can only add its defaults.
 *
 * @throws Error for the model if the current schema gives no such input.
 */
export async function approvedInput(
  name: string,
  tool: Tool,
  parsed: unknown,
  approved: Json,
): Promise<unknown> {
  if (includes(toJson(parsed), approved)) return parsed;
  const checked = await sdk().asSchema(tool.inputSchema).validate?.(structuredClone(approved));
  if (checked === undefined) return approved;
  if (checked.success && includes(toJson(checked.value), approved)) return checked.value;
  throw new Error(notRun(name, 'changed'));
}

function includes(value: unknown, part: unknown): boolean {
  if (Array.isArray(part)) {
    return (
      Array.isArray(value) &&
      value.length === part.length &&
      part.every((item, index) => includes(value[index], item))
    );
  }
  if (!isPlainObject(part)) return value === part;
  return (
    isPlainObject(value) &&
    Object.entries(part).every(([key, field]) => includes(value[key], field))
  );
}
