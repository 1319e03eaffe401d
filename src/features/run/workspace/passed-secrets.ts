/**
 * Masks the secrets that a run passes to its programs as environment variables, in everything that its activities return and
 * store.
 */
import type { work } from '../../../core/contracts/index.ts';
import { settingNames } from '../../../shared/agents/agent-variables.ts';
import { presetForAgent } from '../../../shared/agents/presets/preset-table.ts';
import type { ActivityFunction } from '../../../runtime/embedded/index.ts';
import { secretsIn } from '../../../runtime/embedded/secrets/classify.ts';
import { masked, maskedValue } from '../../../runtime/embedded/secrets/masked-io.ts';
import { Masker } from '../../../runtime/embedded/secrets/masker.ts';
import { withSecretRejection } from '../../../shared/workspace/secret-changes.ts';
import type { WorkTable } from '../activity-options.ts';

/** Variables that package managers receive even if the user does not list them. Their URLs may contain a password. */
const NETWORK_SETTING =
  /^(?:(?:https?|all)_proxy|(?:npm_config|yarn|go|pip|uv|cargo).*(?:proxy|registry|index(?:_url)?|find_links))$/i;

export class PassedSecrets {
  readonly #names = new Set<string>();
  readonly #env: Readonly<Record<string, string | undefined>>;
  /** Null while there is no secret, in which case activities run unwrapped. */
  #masker: Masker | null = null;

  constructor(
    passEnv: readonly string[],
    agents: readonly work.AgentSpec[],
    env: Readonly<Record<string, string | undefined>> = process.env,
  ) {
    this.#env = env;
    this.#include([...passEnv, ...Object.keys(env).filter((name) => NETWORK_SETTING.test(name))]);
    for (const agent of agents) this.#includeAgent(agent);
  }

  mask(text: string): string {
    return this.#masker?.text(text) ?? text;
  }

  /**
   * Wraps a run's activities (`table`) so that secrets are masked in their results, and makes `work.take` reject a change that
   * adds a secret. `hasSecretFiles` is true if agents are given git-ignored files of the user. Screening reports such a file as a
   * secret if a change adds it, so the rejection is then needed even if no variable has a secret.
   */
  guard(table: WorkTable, hasSecretFiles = false): WorkTable {
    const guarded =
      <P, R>(activity: ActivityFunction<P, R>): ActivityFunction<P, R> =>
      (payload, io) => {
        const masker = this.#masker;
        if (masker === null) return activity(payload, io);
        return masked(activity, masker)(payload, io).then((result) => maskedValue(result, masker));
      };
    const all = Object.entries(table).map(([name, activity]) => [name, guarded(activity as ActivityFunction<unknown, unknown>)]);
    const { 'work.workspace': workspace, 'work.take': take } = table;
    return {
      ...(Object.fromEntries(all) as WorkTable),
      // Mask the activity's I/O but not its result, because the result is a path that later activities open.
      'work.workspace': (payload, io) => (this.#masker === null ? workspace : masked(workspace, this.#masker))(payload, io),
      'work.agent': (payload, io) => {
        this.#includeAgent(payload.agent); // a worker on another machine first learns the agent's variables here
        return guarded(table['work.agent'])(payload, io);
      },
      'work.take': guarded((payload, io) => {
        const masker = this.#masker ?? (hasSecretFiles ? new Masker([]) : null);
        return (masker === null ? take : withSecretRejection(take, masker))(payload, io);
      }),
    };
  }

  #includeAgent(agent: work.AgentSpec): void {
    this.#include([...agent.passEnv, ...settingNames(presetForAgent(agent), this.#env)]);
  }

  /** Adds environment variables to watch, and rebuilds the masker from those of their values that are secrets. */
  #include(names: readonly string[]): void {
    if (names.every((name) => this.#names.has(name))) return;
    for (const name of names) this.#names.add(name);
    const secrets = secretsIn(this.#names, this.#env);
    this.#masker = secrets.length === 0 ? null : new Masker(secrets);
  }
}
