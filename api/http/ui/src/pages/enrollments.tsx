import type { VNode } from "preact";
import { count, pretty } from "../core/format";
import { api, apiExact, ifMatch, PAGE_SIZE, page } from "../core/http";
import { useApi, usePages } from "../core/load";
import { encode, type Place, withParams } from "../core/location";
import { may, session } from "../core/session";
import { roost } from "../core/shell";
import { Affected } from "../parts/affected";
import { confirmButton, editorButton } from "../parts/editor";
import { ShowKeys } from "../parts/keys";
import { type Content, Empty, ErrorNotice, Facts, Heading, Notice, Tabs } from "../parts/layout";
import { Table } from "../parts/table";
import { ago, badge, code, device, soft } from "../parts/values";
import type { Attestation, Enrollment, ProvisioningStatus, RegistrationPage, RegistrationState } from "../schemas";
import { deriveEditor } from "./enrollments/derive";
import { editEnrollment, newEnrollment } from "./enrollments/edit";

const assignment = (state?: RegistrationState | null): Content =>
  state?.assignedHub && state.assignedHub !== session.value?.hub?.name
    ? `${state.deviceId} at ${state.assignedHub}`
    : device(state?.deviceId);

const idOf = (row: Enrollment): string => row.enrollmentGroupId ?? row.registrationId ?? "";

/** The most registrations of a group that are read to count them. */
const COUNTED_REGISTRATIONS = 1000;

function Consequence({ row }: { row: Enrollment }): VNode {
  const group = row.enrollmentGroupId;
  const { data, error } = useApi<RegistrationPage>(
    Boolean(group) && withParams("/admin/provisioning/registrations", { group, max: COUNTED_REGISTRATIONS }),
    0,
  );
  return (
    <>
      {!group && <Affected devices={1} />}
      {data && <Affected devices={data.registrations.length} isLowerBound={Boolean(data.next)} />}
      <ErrorNotice error={error} />
      No device can register with it any more. Devices that have registered still connect.
    </>
  );
}

function buttons(collection: string, row: Enrollment): Content {
  const id = idOf(row);
  const route = `/${collection}/${encode(id)}`;
  const command = (verb: string): string =>
    roost(`enrollment ${verb}`, [id], { group: Boolean(row.enrollmentGroupId) });
  const setStatus = async (provisioningStatus: string): Promise<unknown> => {
    const stored = await apiExact<Enrollment>(route);
    return api(route, { method: "PUT", headers: ifMatch(stored.etag), body: { ...stored, provisioningStatus } });
  };
  return [
    row.attestation?.type === "symmetricKey" && (
      <ShowKeys<Attestation>
        key="keys"
        owner={id}
        path={`${route}/attestationmechanism`}
        method="POST"
        keys={(attestation) => attestation.symmetricKey}
      />
    ),
    row.attestation?.type === "symmetricKey" &&
      Boolean(row.enrollmentGroupId) &&
      may("write-devices") &&
      editorButton("Device key", `Keys of a device in ${id}`, () => deriveEditor(id)),
    editorButton("Edit", `Edit ${id}`, () => editEnrollment(route)),
    row.provisioningStatus === "disabled"
      ? editorButton("Enable", `Enable ${id}?`, () => ({
          submit: "Enable",
          command: () => command("enable"),
          run: () => setStatus("enabled"),
        }))
      : confirmButton("Disable", id, <Consequence row={row} />, command("disable"), () => setStatus("disabled")),
    confirmButton("Delete", id, <Consequence row={row} />, command("delete"), () =>
      api(route, { method: "DELETE", headers: ifMatch(row.etag) }),
    ),
  ];
}

const List = ({ collection }: { collection: string }): VNode => (
  <Table
    label="Enrollments"
    stacked
    rows={usePages(collection, (cursor) => page<Enrollment>(`/${collection}/query`, cursor, "*"), 5000)}
    rowKey={idOf}
    detail={(row) => <pre>{pretty(row)}</pre>}
    empty={
      <Empty title="Nothing is enrolled here yet" command="roost enrollment --help">
        An enrolled device registers itself with the key or certificate from its factory.
      </Empty>
    }
    columns={[
      ["Id", (row) => <b>{idOf(row)}</b>],
      ["Status", (row) => badge(row.provisioningStatus ?? "enabled")],
      ["Attestation", (row) => (row.attestation?.type === "x509" ? "X.509" : "Symmetric key"), "minor"],
      collection === "enrollments" && ["Registration", (row) => badge(row.registrationState?.status ?? "none yet")],
      collection === "enrollments" && ["Device", (row) => assignment(row.registrationState), "minor"],
      ["Issuing CA", (row) => row.certificateAuthorityName, "minor"],
      ["Changed", (row) => ago(row.lastUpdatedDateTimeUtc), "minor"],
      may("write-enrollments") && ["Actions", (row) => buttons(collection, row), "actions"],
    ]}
  />
);

const Registrations = (): VNode => (
  <Table
    label="Registrations"
    stacked
    rows={usePages("registrations", async (after) => {
      const { registrations, next } = await api<RegistrationPage>(
        withParams("/admin/provisioning/registrations", { after, max: PAGE_SIZE }),
      );
      return { rows: registrations, next };
    })}
    empty={<Empty title="No device has registered yet" />}
    columns={[
      ["Registration", (row) => <b>{row.registrationId}</b>],
      ["Status", (row) => badge(row.status ?? "")],
      ["Device", assignment],
      ["Group", (row) => row.enrollmentGroupId, "minor"],
      ["Error", (row) => soft(row.errorMessage), "wide"],
      ["Updated", (row) => ago(row.lastUpdatedDateTimeUtc), "minor"],
    ]}
  />
);

export function Enrollments({ params: { tab } }: Place): VNode {
  const { data } = useApi<ProvisioningStatus>("/admin/provisioning", 30_000);
  const create = tab ? "New enrollment" : "New group";
  return (
    <>
      <Heading
        title="Enrollments"
        note="Devices that register themselves."
        actions={
          may("write-enrollments") &&
          tab !== "registrations" &&
          editorButton(create, create, () => newEnrollment(!tab), "primary")
        }
      />
      {data?.shadowedBy && (
        <Notice tone="bad" title={`The hub ${data.shadowedBy} has the same id scope, and gets all its devices`} />
      )}
      {data && (
        <div class="card">
          <Facts
            facts={{
              "Id scope": code(data.idScope),
              Host: code(data.hostName),
              Groups: count(data.enrollmentGroups),
              "Individual enrollments": count(data.enrollments),
              Registrations: count(data.registrations),
              "Linked hubs": data.linkedHubs.map((hub) => hub.name + (hub.isValid ? "" : " (link invalid)")).join(", "),
            }}
          />
        </div>
      )}
      <Tabs
        look="tabs"
        choices={{ "": "Groups", individual: "Individual", registrations: "Registrations" }}
        current={tab}
        link={(name) => withParams("#/enrollments", { tab: name })}
      />
      <div class="card">
        {tab === "registrations" ? <Registrations /> : <List collection={tab ? "enrollments" : "enrollmentGroups"} />}
      </div>
    </>
  );
}
