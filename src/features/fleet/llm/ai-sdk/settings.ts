/**
 * The types of the settings that `durable` takes, and the check that its options name only their
 * tools.
 */
import type {
  embed,
  embedMany,
  EmbeddingModel,
  generateImage,
  generateText,
  ImageModel,
  LanguageModel,
  PrepareStepFunction,
  PrepareStepResult,
  streamText,
  ToolLoopAgentSettings,
  ToolSet,
} from 'ai';
import { InvalidOptionError } from '../../../../core/kernel/index.ts';
import type { StepOptions } from '../../engine/definition/context.ts';
import { asFinal } from '../../engine/failures.ts';
import type { DurableOptions } from '../durable-calls.ts';

/** The settings of `generateText`, `streamText` or a `ToolLoopAgent`. */
export interface ModelSettings {
  /** The model, or its id for the AI SDK's default provider. */
  readonly model: LanguageModel;
  /** The tools, which may come from an MCP client. */
  readonly tools?: ToolSet | undefined;
}

/** The settings of any call that `durable` supports. */
export interface CallSettings {
  readonly model:
    | LanguageModel
    | Exclude<EmbeddingModel, string>
    | Exclude<ImageModel, string>
    | (string & {});
  readonly tools?: ToolSet | undefined;
}

/** The options of `durable`. */
export interface DurableCallOptions<Tools extends ToolSet = ToolSet> extends Omit<
  DurableOptions,
  'toolSteps'
> {
  /** As in `DurableOptions`, for the tools of the settings. */
  readonly toolSteps?: { readonly [Name in keyof Tools]?: StepOptions | false };
  /**
   * US dollars for each generated image, on top of `price`. An image model needs it under a budget
   * in dollars.
   */
  readonly pricePerImage?: number;
  /**
   * Whether the message needs the answer of each streamed call: the handler's return waits for it,
   * and fails if the call has failed, even if that error was caught or another call has answered.
   * Pass `false` for a call that has a fallback. Default: true.
   */
  readonly requireAnswer?: boolean;
}

type KeysOf<T> = T extends unknown ? keyof T : never;
type Call =
  | typeof generateText
  | typeof streamText
  | typeof embed
  | typeof embedMany
  | typeof generateImage;
export type SettingName =
  | KeysOf<Parameters<Call>[0] | ToolLoopAgentSettings>
  | 'schema'
  | 'schemaName'
  | 'schemaDescription'
  | 'enum';

/**
 * Makes a property that is no setting of the SDK a type error. The compiler resolves this lookup
 * for a generic `S` by its constraint, whereas it would reject every generic `S` for a conditional
 * type.
 */
export type OnlySettings<S> = {
  readonly known: unknown;
  readonly unknown: {
    readonly [
      Name in Exclude<keyof S, SettingName> & string as `${Name} is not a setting of the AI SDK`
    ]: never;
  };
}[S extends unknown
  ? [Exclude<keyof S, SettingName>] extends [never]
    ? 'known'
    : 'unknown'
  : never];

/**
 * What `prepareStep` returns. The parameter keeps the names of tools from being widened to
 * `string`.
 */
type PreparedStep<Name> =
  | (Omit<
      NonNullable<PrepareStepResult<ToolSet>>,
      'activeTools' | 'toolChoice' | 'toolOrder' | 'toolsContext'
    > & {
      readonly activeTools?: readonly Name[] | undefined;
      readonly toolOrder?: readonly Name[] | undefined;
      readonly toolChoice?:
        | 'auto'
        | 'none'
        | 'required'
        | { readonly type: 'tool'; readonly toolName: Name }
        | undefined;
      readonly toolsContext?: unknown;
    })
  | undefined;

type CallbackName =
  `${'' | 'experimental_'}${`on${string}` | 'stopWhen' | 'toolApproval' | 'repairToolCall' | 'refineToolInput' | 'transform'}`;
type Callbacks<All> = Pick<All, keyof All & (CallbackName | 'activeTools' | 'toolChoice')>;

/**
 * Settings with `prepareStep`, whose callbacks get the types of the tools and of the runtime
 * context.
 */
export type PreparedSettings<
  Tools extends ToolSet,
  Context extends Record<string, unknown>,
  Name,
> = {
  readonly tools?: Tools | undefined;
  readonly runtimeContext?: Context;
  readonly prepareStep: (
    step: Parameters<PrepareStepFunction<NoInfer<Tools>, NoInfer<Context>>>[0],
  ) => PreparedStep<Name> | PromiseLike<PreparedStep<Name>>;
} & NoInfer<Callbacks<Parameters<typeof streamText<Tools, Context>>[0]>>;

/** Describes the first name in `toolSteps` that is not a tool, or returns null. */
export function findUnknownTool(
  owner: string,
  toolSteps: object | undefined,
  tools: ToolSet | undefined,
): string | null {
  const names = Object.keys(tools ?? {});
  const unknown = Object.keys(toolSteps ?? {}).find((name) => !names.includes(name));
  if (unknown === undefined) return null;
  return `${owner}: toolSteps names "${unknown}", but ${names.length === 0 ? 'there are no tools' : `the tools are ${names.join(', ')}`}`;
}

export function checkToolSteps(
  owner: string,
  toolSteps: object | undefined,
  tools: ToolSet | undefined,
): void {
  const problem = findUnknownTool(owner, toolSteps, tools);
  if (problem !== null) throw asFinal(new InvalidOptionError(problem));
}
