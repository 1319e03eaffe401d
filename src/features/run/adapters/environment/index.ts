/**
 * Entry point for preparing the environment of agents and checks: environment variables, installed dependencies and git-ignored
 * files.
 */
export { formatMissingFilesHint, type IgnoredFile, listMissingIgnoredFiles } from './ignored.ts';
export { type ChildEnv, childEnv, freePort, isSecretName, toolchainSettings, userPath } from './env.ts';
export { dependencyStamp, type LanguageEnv, languageEnv } from './languages.ts';
export { externalLinkTargets, linkNodeModules, type LinkedModules } from './dependencies.ts';
export {
  type DependencyProblem,
  type DependencyRequest,
  provideDependencies,
  type TreeDependencies,
} from './tree-dependencies.ts';
