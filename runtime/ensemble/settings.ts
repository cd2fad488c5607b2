/** The entry to the settings of the ensemble: its servers, their ports, and their security. */

export {
  type BackupCredentials,
  type BackupSettings,
  CLIENT_PORT,
  ENSEMBLE_DEFAULTS,
  ENSEMBLE_SETTINGS,
  type EnsembleConfig,
  type SERVER_SETTINGS,
  type ServerConfig,
  type ServerValues,
  UI_SETTINGS,
  type UiSettings,
} from './replica/ensemble-config.ts';
export { allPorts, ensemblePorts, portAt, securePortOf } from './replica/ensemble-ports.ts';
export { readJaasSection } from './security/jaas-file.ts';
export type { KafkaEndpoint, KafkaPort } from './security/kafka-port.ts';
export { hasCertificate, readKeyFile } from './security/key-file.ts';
export { NO_SERVER_SECTION, readAuthSettings, readSecurity, type SecuritySettings } from './security/read-security.ts';
export { hasTls, needsTlsKey, TLS_PROTOCOLS } from './security/security-config.ts';
export { readClientTls, readTlsSettings } from './security/tls-settings.ts';
