/** Has Maven write JaCoCo's report, which a project usually binds to a phase after `test`. */
import { join } from 'node:path';
import { readRegularFile } from '../../checks/io/index.ts';
import type { Collector, CollectorInput } from './collector.ts';

const MAVEN_TEST = /^(?:\.\/)?mvnw? [^;&|<>()#]*(?<= )test$/;
/** Profiles, managed versions and comments may name the plugin without running it. */
const INACTIVE =
  /<profiles>[^]*?<\/profiles>|<pluginManagement>[^]*?<\/pluginManagement>|<!--[^]*?-->/g;

export async function jacocoCollector({ root, check }: CollectorInput): Promise<Collector> {
  const pom = (await readRegularFile(join(root, check.directory, 'pom.xml'))) ?? '';
  const hasAgent = pom.replaceAll(INACTIVE, '').includes('jacoco-maven-plugin');
  return {
    instrument: (command) =>
      Promise.resolve(hasAgent && MAVEN_TEST.test(command) ? `${command} jacoco:report` : command),
    collect: () => Promise.resolve(new Map()),
  };
}
