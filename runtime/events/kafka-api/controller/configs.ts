/**
 * The configs of topics and brokers, which consoles show and frameworks check; and what consoles ask about users.
 */

import type { RequestOf, ResponseOf } from '../../../../core/events/kafka/api.ts';
import type { apis } from '../../../../core/events/kafka/apis.ts';
import {
  brokerConfigs,
  ConfigSource,
  ConfigType,
  changeTopicConfigs,
  resetTopicConfigs,
  type TopicConfig,
  topicConfigFault,
  topicConfigs,
} from '../../../../core/events/kafka/connection/configs.ts';
import { KafkaError, KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import type { TopicSettings } from '../../../../core/events/topics/topic-settings.ts';
import { readWords } from '../../../../core/kit/zoo-key.ts';
import type { ApiHandlers } from '../../shared/api-handlers.ts';
import type { Topics, TopicView } from '../../topics/admin/cluster-view.ts';
import { GRANTED, outcomeOf, refusalOf } from './refusals.ts';

interface ConfigOptions {
  readonly topics: Topics;
  readonly createsTopics: boolean;
}

/** ConfigResource.Type */
const ResourceType = { topic: 2, broker: 4 } as const;
/** AlterConfigOp.OpType */
const Operation = { set: 0, delete: 1, append: 2, subtract: 3 } as const;

type Described = ResponseOf<typeof apis.describeConfigs>['results'][number];
type DescribedConfig = NonNullable<Described['configs']>[number];
type Change = RequestOf<typeof apis.incrementalAlterConfigs>['resources'][number]['configs'][number];

export function configHandlers(options: ConfigOptions): ApiHandlers {
  const { topics } = options;
  return {
    async describeConfigs({ resources, includeSynonyms }, { context }) {
      const results = resources.map(async ({ configurationKeys: keys, ...resource }) => {
        const { resourceType, resourceName } = resource;
        try {
          const { isReadOnly, configs } = await configsOf(resource, context.broker, options);
          const wanted = keys === null ? configs : configs.filter(({ name }) => keys.includes(name));
          const described = wanted.map((config) => describe(config, { isReadOnly, includeSynonyms }));
          return { ...GRANTED, resourceType, resourceName, configs: described };
        } catch (error) {
          return { ...refusalOf(error), resourceType, resourceName, configs: [] };
        }
      });
      return { results: await Promise.all(results) };
    },

    async alterConfigs({ resources, validateOnly }) {
      const responses = resources.map(({ configs, ...resource }) => {
        // Configs that are not named return to their defaults.
        return change(topics, { ...resource, validateOnly }, (settings) => {
          const named = configs.map(({ name, value }) => checkedConfig(name, value));
          return changeTopicConfigs(resetTopicConfigs(settings), named);
        });
      });
      return { responses: await Promise.all(responses) };
    },

    async incrementalAlterConfigs({ resources, validateOnly }) {
      const responses = resources.map(({ configs, ...resource }) => {
        return change(topics, { ...resource, validateOnly }, (settings) => configs.reduce(applyChange, settings));
      });
      return { responses: await Promise.all(responses) };
    },

    // The response of a server without ACLs. Consoles and MirrorMaker understand it.
    describeAcls: () => ({
      errorCode: KafkaErrorCode.securityDisabled,
      errorMessage: 'No Authorizer is configured on the broker',
      resources: [],
    }),

    // Users are set in the configuration file. Clients must not see the hashes of their passwords.
    describeUserScramCredentials: () => ({ results: [] }),
  };
}

interface Resource {
  readonly resourceType: number;
  readonly resourceName: string;
}

/**
 * The configs of a topic or broker. Other resources have none.
 * @param asked  the broker that an empty name refers to
 */
async function configsOf(
  { resourceType, resourceName }: Resource,
  asked: number,
  { topics, createsTopics }: ConfigOptions,
): Promise<{ readonly isReadOnly: boolean; readonly configs: readonly TopicConfig[] }> {
  if (resourceType === ResourceType.topic) {
    return { isReadOnly: false, configs: topicConfigs((await existing(topics, resourceName)).settings) };
  }
  if (resourceType !== ResourceType.broker) return { isReadOnly: true, configs: [] };
  const broker = resourceName === '' ? asked : Number(resourceName);
  const configs = brokerConfigs({ broker, createsTopics, partitions: topics.defaults.partitions });
  return { isReadOnly: true, configs: configs.map((config) => ({ ...config, source: ConfigSource.file })) };
}

/** Changes one resource, after all its changes were checked. */
async function change(
  topics: Topics,
  { resourceType, resourceName, validateOnly }: Resource & { readonly validateOnly: boolean },
  changed: (settings: TopicSettings) => TopicSettings,
) {
  const outcome = await outcomeOf(async () => {
    if (resourceType !== ResourceType.topic) {
      const text =
        'only the configs of topics can be changed here; those of brokers follow from the configuration file';
      throw new KafkaError(KafkaErrorCode.invalidRequest, text);
    }
    const { name, settings } = await existing(topics, resourceName);
    const next = changed(settings);
    if (!validateOnly) await topics.changeSettings(name, next);
  });
  return { ...outcome, resourceType, resourceName };
}

async function existing(topics: Topics, name: string): Promise<TopicView> {
  const view = await topics.topicView(name);
  if (view === null) throw new KafkaError(KafkaErrorCode.unknownTopicOrPartition);
  return view;
}

interface ConfigDescribeOptions {
  readonly isReadOnly: boolean;
  readonly includeSynonyms: boolean;
}

function describe(
  { name, value, type, source }: TopicConfig,
  { isReadOnly, includeSynonyms }: ConfigDescribeOptions,
): DescribedConfig {
  return {
    name,
    value,
    readOnly: isReadOnly,
    configSource: source,
    isSensitive: false,
    synonyms: includeSynonyms ? [{ name, value, source }] : [],
    configType: type,
    documentation: null,
  };
}

/** @throws KafkaError for what a topic cannot be set to */
export function checkedConfig(name: string, value: string | null): readonly [name: string, value: string | null] {
  const fault = topicConfigFault(name, value);
  if (fault !== null) throw new KafkaError(KafkaErrorCode.invalidConfig, fault);
  return [name, value];
}

function applyChange(settings: TopicSettings, { name, configOperation, value }: Change): TopicSettings {
  const current = topicConfigs(settings).find((config) => config.name === name);
  if (configOperation === Operation.set || current === undefined)
    return changeTopicConfigs(settings, [checkedConfig(name, value)]);
  if (configOperation === Operation.delete) return changeTopicConfigs(settings, [[name, null]]);
  const isAddition = configOperation === Operation.append;
  if ((!isAddition && configOperation !== Operation.subtract) || current.type !== ConfigType.list) {
    const text = `operation ${configOperation} does not fit the config ${name}`;
    throw new KafkaError(KafkaErrorCode.invalidConfig, text);
  }
  const words = readWords(current.value);
  const named = readWords(value ?? '');
  const others = words.filter((word) => !named.includes(word));
  const next = isAddition ? [...others, ...named] : others;
  return changeTopicConfigs(settings, [checkedConfig(name, next.join(','))]);
}
