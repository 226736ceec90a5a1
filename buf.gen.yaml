version: v2
plugins:
  - local: [go, tool, protoc-gen-go]
    out: .
    opt: module=footfall
  - local: [go, tool, protoc-gen-go-grpc]
    out: .
    opt: module=footfall
  # Both read the REST calls of all services together.
  - local: [go, tool, protoc-gen-grpc-gateway]
    out: .
    strategy: all
    opt:
      - module=footfall
      - grpc_api_configuration=messages/http.yaml
  - local: [go, tool, protoc-gen-openapiv2]
    out: messages
    strategy: all
    exclude_types: [footfall.v1.NodeService]
    opt:
      - grpc_api_configuration=messages/http.yaml
      - allow_merge=true
      - merge_file_name=openapi
      - json_names_for_fields=false
