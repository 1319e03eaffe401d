/**
 * Filters the variables that hold options for the JVM, Maven and Gradle. Builds depend on them, but
 * they often contain passwords too, and a property of any name may be one. So only options that are
 * known to be harmless are passed on.
 */
import { isAbsolute, resolve } from 'node:path';

type Env = Readonly<Record<string, string | undefined>>;

const VARIABLES = [
  'MAVEN_OPTS',
  'MAVEN_ARGS',
  'GRADLE_OPTS',
  'JAVA_OPTS',
  'JAVA_TOOL_OPTIONS',
  'JDK_JAVA_OPTIONS',
  '_JAVA_OPTIONS',
];
const REPOSITORY = '-Dmaven.repo.local=';
/** One option, with its quotes. For the listed flags it includes the value in the next word. */
const OPTION =
  /(?:(?:--add-(?:opens|exports|modules)|-[PTD]|--threads|--activate-profiles|--define)\s+)?(?:"[^"]*"|'[^']*'|\S)+/g;
const HARMLESS = [
  /^-X(?:m[sxn]|ss)\d+[kmgKMG]?$|^-XX:(?:[+-]\w+|\w+=[\d.]+[kmgKMG]?)$|^-Xshare:\w+$|^-(?:ea|da|server)$|^--enable-preview$/,
  /^--(?:add-(?:opens|exports|modules)|enable-native-access)[=\s]+[\w.,/=-]+$/,
  /^-D[\w.-]+(?:=(?:true|false))?$/,
  /^-D(?:maven\.repo\.local|gradle\.user\.home|javax\.net\.ssl\.trustStore(?:Type)?)=[^=]+$/,
  /^-D(?:\w+\.encoding|user\.(?:language|country|timezone)|maven\.compiler\.(?:source|target|release)|org\.gradle\.workers\.max)=[\w./+-]+$/,
  /^-Dhttps?\.(?:proxyHost|proxyPort|nonProxyHosts)=[\w.*|-]+$/,
  /^(?:-[BoqeV]|-ntp|--batch-mode|--offline|--no-transfer-progress)$|^(?:-T|--threads)[=\s]*[\d.]+C?$/,
];
/** These would let a check pass without its tests. */
const SKIPS_TESTS = /^-D(?:skip|maven\.test\.|testFailureIgnore|surefire\.skip)/;
/** `-P` selects Maven's profiles, but sets a property in Gradle. */
const PROFILES = /^(?:-P|--activate-profiles)[=\s]*[\w.,!?-]+$/;

const optionsIn = (value: string | undefined): string[] =>
  (value?.match(OPTION) ?? []).map((option) => option.replace(/^(?:-D|--define)\s+/, '-D'));
const unquoted = (option: string): string => option.replaceAll(/["']/g, '');

/**
 * Returns the user's variables with only their harmless options. A variable that has none is left
 * out.
 */
export function jvmOptions(from: Env): Record<string, string> {
  const kept: Record<string, string> = {};
  for (const name of VARIABLES) {
    const isHarmless = (option: string): boolean =>
      HARMLESS.some((pattern) => pattern.test(option)) ||
      (name === 'MAVEN_ARGS' && PROFILES.test(option));
    const options = optionsIn(from[name]).filter(
      (option) => isHarmless(unquoted(option)) && !SKIPS_TESTS.test(unquoted(option)),
    );
    if (options.length > 0) kept[name] = options.join(' ');
  }
  return kept;
}

/**
 * Returns the absolute path to which the options move Maven's local repository, or null. Maven
 * starts in `directory`.
 */
export function mavenRepository(env: Env, directory: string): string | null {
  const path = repositoryOption(env);
  return path === null ? null : resolve(directory, path);
}

/**
 * Returns the variables that keep a relative local repository in the user's working tree, since a
 * clone does not have it.
 */
export function anchoredMavenRepository(env: Env, workingTree: string): Record<string, string> {
  const path = repositoryOption(env);
  return path === null || isAbsolute(path)
    ? {}
    : withMavenOptions(env, `${REPOSITORY}${resolve(workingTree, path)}`);
}

/**
 * Returns the variables that add `options` to Maven's. A local repository in `options` replaces the
 * user's.
 */
export function withMavenOptions(env: Env, options: string): Record<string, string> {
  const others = (name: string): string[] =>
    optionsIn(env[name]).filter(
      (option) => !(options.includes(REPOSITORY) && unquoted(option).startsWith(REPOSITORY)),
    );
  return {
    MAVEN_OPTS: [...others('MAVEN_OPTS'), options].join(' '),
    ...(env.MAVEN_ARGS === undefined ? {} : { MAVEN_ARGS: others('MAVEN_ARGS').join(' ') }),
  };
}

function repositoryOption(env: Env): string | null {
  // In order of rising precedence.
  const options = [
    'JAVA_TOOL_OPTIONS',
    'JDK_JAVA_OPTIONS',
    'MAVEN_OPTS',
    '_JAVA_OPTIONS',
    'MAVEN_ARGS',
  ].flatMap((name) => optionsIn(env[name]).map(unquoted));
  return (
    options.findLast((option) => option.startsWith(REPOSITORY))?.slice(REPOSITORY.length) ?? null
  );
}
