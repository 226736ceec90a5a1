# The REST calls that are generated from the services. Package api has two more by hand:
# POST /v1/events (object, array or NDJSON) and the verify stream.
type: google.api.Service
config_version: 3
http:
  rules:
    - selector: footfall.v1.CustomerService.GetCustomer
      get: /v1/customers/{customer_id}
    - selector: footfall.v1.CustomerService.EraseCustomer
      delete: /v1/customers/{customer_id}
    - selector: footfall.v1.CustomerService.BatchGetCustomers
      post: /v1/customers:batchGet
      body: "*"
    - selector: footfall.v1.CustomerService.GetHistory
      get: /v1/customers/{customer_id}/history
    - selector: footfall.v1.CustomerService.ListOrders
      get: /v1/customers/{customer_id}/orders
    - selector: footfall.v1.CustomerService.GetFavourites
      get: /v1/customers/{customer_id}/favourites
    - selector: footfall.v1.CustomerService.Recommend
      get: /v1/customers/{customer_id}/recommendations
    - selector: footfall.v1.CustomerService.ListCustomers
      get: /v1/customers
    - selector: footfall.v1.CustomerService.GetSales
      get: /v1/sales
    - selector: footfall.v1.CustomerService.GetShop
      get: /v1/shop
    - selector: footfall.v1.CustomerService.ListReports
      get: /v1/reports
    - selector: footfall.v1.CustomerService.GetReport
      get: /v1/reports/{name}
    - selector: footfall.v1.ProductService.PutProducts
      post: /v1/products
      body: "*"
    - selector: footfall.v1.ProductService.DeleteProducts
      post: /v1/products:delete
      body: "*"
    - selector: footfall.v1.ProductService.GetProduct
      get: /v1/products/{product_id}
    - selector: footfall.v1.ProductService.ListProducts
      get: /v1/products
    - selector: footfall.v1.ImportService.ListImports
      get: /v1/imports
    - selector: footfall.v1.ImportService.PutImport
      put: /v1/imports/{id}
      body: "*"
    - selector: footfall.v1.ImportService.UndoImport
      post: /v1/imports/{id}:undo
      body: "*"
    - selector: footfall.v1.AudienceService.ListAudiences
      get: /v1/audiences
    - selector: footfall.v1.AudienceService.GetAudience
      get: /v1/audiences/{name}
    - selector: footfall.v1.AudienceService.SaveAudience
      put: /v1/audiences/{name}
      body: "*"
    - selector: footfall.v1.AudienceService.DeleteAudience
      delete: /v1/audiences/{name}
    - selector: footfall.v1.AudienceService.TestAudience
      post: /v1/audiences:test
      body: "*"
    - selector: footfall.v1.AudienceService.ConvertRule
      post: /v1/rules:convert
      body: "*"
    - selector: footfall.v1.AudienceService.ListNames
      get: /v1/names
    - selector: footfall.v1.AudienceService.ListAudienceCustomers
      get: /v1/audiences/{name}/customers
    - selector: footfall.v1.AudienceService.CompareAudience
      get: /v1/audiences/{name}/comparison
    - selector: footfall.v1.AudienceService.ListDestinations
      get: /v1/destinations
    - selector: footfall.v1.AudienceService.TestDestination
      post: /v1/destinations/{name}:test
      body: "*"
    - selector: footfall.v1.AudienceService.PauseDestination
      post: /v1/destinations/{name}:pause
      body: "*"
    - selector: footfall.v1.AudienceService.ResumeDestination
      post: /v1/destinations/{name}:resume
      body: "*"
    - selector: footfall.v1.AudienceService.ReplayDestination
      post: /v1/destinations/{name}:replay
      body: "*"
    - selector: footfall.v1.AudienceService.ListFailedCalls
      get: /v1/destinations/{name}/failed
    - selector: footfall.v1.AudienceService.RetryFailedCalls
      post: /v1/destinations/{name}:retry
      body: "*"
    - selector: footfall.v1.CampaignService.ListCampaigns
      get: /v1/campaigns
    - selector: footfall.v1.CampaignService.StartCampaign
      post: /v1/campaigns
      body: "*"
    - selector: footfall.v1.CampaignService.GetCampaign
      get: /v1/campaigns/{name}
    - selector: footfall.v1.CampaignService.StopCampaign
      post: /v1/campaigns/{name}:stop
      body: "*"
    - selector: footfall.v1.CampaignService.SetFrequencyCap
      put: /v1/frequency-cap
      body: "*"
    - selector: footfall.v1.AdminService.GetCluster
      get: /v1/cluster
    - selector: footfall.v1.AdminService.DrainMembers
      post: /v1/cluster/members:drain
      body: "*"
    - selector: footfall.v1.AdminService.AdmitMembers
      post: /v1/cluster/members:admit
      body: "*"
    - selector: footfall.v1.AdminService.ListShards
      get: /v1/shards
    - selector: footfall.v1.AdminService.ListHotCustomers
      get: /v1/customers:hot
    - selector: footfall.v1.AdminService.ListWarehouseFiles
      get: /v1/warehouse/files
    - selector: footfall.v1.AdminService.FlushWarehouse
      post: /v1/warehouse:flush
      body: "*"
    - selector: footfall.v1.AdminService.ListModels
      get: /v1/models
    - selector: footfall.v1.AdminService.CanaryModel
      post: /v1/models/{name}:canary
      body: "*"
    - selector: footfall.v1.AdminService.ShadowModel
      post: /v1/models/{name}:shadow
      body: "*"
    - selector: footfall.v1.AdminService.PromoteModel
      post: /v1/models/{name}:promote
      body: "*"
    - selector: footfall.v1.AdminService.RollbackModel
      post: /v1/models/{name}:rollback
      body: "*"
    - selector: footfall.v1.AdminService.ListDeadLetters
      get: /v1/deadletters
    - selector: footfall.v1.AdminService.GetDeadLetter
      get: /v1/deadletters/{id}
    - selector: footfall.v1.AdminService.ReplayDeadLetters
      post: /v1/deadletters:replay
      body: "*"
    - selector: footfall.v1.AdminService.FixDeadLetter
      post: /v1/deadletters/{id}:fix
      body: "*"
    - selector: footfall.v1.AdminService.DropDeadLetters
      post: /v1/deadletters:drop
      body: "*"
    - selector: footfall.v1.AdminService.ListTrackers
      get: /v1/trackers
    - selector: footfall.v1.AdminService.ListTrainings
      get: /v1/trainings
    - selector: footfall.v1.AdminService.RequestTraining
      post: /v1/trainings
      body: "*"
    - selector: footfall.v1.AdminService.Tick
      post: /v1/clock:tick
      body: "*"
    - selector: footfall.v1.AdminService.SetClock
      post: /v1/clock:set
      body: "*"
    - selector: footfall.v1.AdminService.GetRules
      get: /v1/rules
    - selector: footfall.v1.AdminService.SetRules
      post: /v1/rules:set
      body: "*"
