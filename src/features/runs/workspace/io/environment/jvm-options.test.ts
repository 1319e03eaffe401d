import { expect, it } from 'vitest';
import { childEnv, toolchainSettings } from './env.ts';
import { anchoredMavenRepository, mavenRepository } from './jvm-options.ts';

const base = { temp: '/tmp/x', port: 1 };
const SECRETS =
  '-Drepo.password=hunter2 -Dx=hunter2 -D y=hunter2 -Dz="a -Dhunter2 b" -Durl=https://u:hunter2@h -Pkey=hunter2 -javaagent:a=hunter2';

it.each([
  'MAVEN_OPTS',
  'MAVEN_ARGS',
  'GRADLE_OPTS',
  'JAVA_OPTS',
  'JAVA_TOOL_OPTIONS',
  'JDK_JAVA_OPTIONS',
  '_JAVA_OPTIONS',
])(
  'passes %s to a child process without options that may be secrets, unless the user passes the variable by name',
  (name) => {
    const harmless =
      '-Xmx2g --add-opens java.base/java.io=ALL-UNNAMED -Dfile.encoding=UTF-8 -Dmaven.repo.local="/a b"';
    const from = { [name]: `${SECRETS} ${harmless}` };
    expect(childEnv({ ...base, from })[name]).toBe(harmless);
    expect(toolchainSettings(from)).toEqual([`${name}=${harmless}`]);
    expect(childEnv({ ...base, from, passEnv: [name] })[name]).toBe(from[name]);
  },
);

it('leaves out the options that would skip the tests or ignore their failures', () => {
  const from = {
    MAVEN_ARGS: '-DskipTests -Dmaven.test.skip=true -Dmaven.test.failure.ignore -fn -P ci',
  };
  expect(childEnv({ ...base, from }).MAVEN_ARGS).toBe('-P ci');
});

it("lets a checkout's own Maven repository replace the user's, and keeps the other options", () => {
  const from = {
    MAVEN_OPTS: '-Xmx2g -Dmaven.repo.local=/a',
    MAVEN_ARGS: '-B -Dmaven.repo.local=/b',
  };
  expect(mavenRepository(from, '/p')).toBe('/b');
  const env = childEnv({ ...base, from, extra: { MAVEN_OPTS: '-Dmaven.repo.local=/own' } });
  expect(env).toMatchObject({ MAVEN_OPTS: '-Xmx2g -Dmaven.repo.local=/own', MAVEN_ARGS: '-B' });
});

it('finds a relative Maven repository in the working tree', () => {
  expect(anchoredMavenRepository({ MAVEN_OPTS: '-Dmaven.repo.local=.m2' }, '/p')).toEqual({
    MAVEN_OPTS: '-Dmaven.repo.local=/p/.m2',
  });
});
